"""Clients that call the HTTP API of every host, and record what they are told."""

from __future__ import annotations

import asyncio
import time
from contextlib import asynccontextmanager, suppress
from dataclasses import asdict, replace
from http import HTTPStatus
from itertools import count
from typing import TYPE_CHECKING, Any

from cluster.lab.shell import require
from cluster.linearizable.history import Operation, State
from cluster.local.group import NAMES
from cluster.local.load import Ledger
from cluster.local.web import Unreachable, ask
from examples.checkout import orders

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine
    from random import Random

    from cluster.linearizable.history import Kind
    from cluster.local.links import Address

    Client = Callable[[str, float], Awaitable[None]]
    """Makes one call. It takes the host and the timeout of the first attempt."""

REGISTERS = tuple(f"register-{number}" for number in range(4))
SUMS = tuple(f"sum-{number}" for number in range(2))
HASTY_S, PATIENT_S = 2.0, 40.0
"""A hasty client soon repeats its call elsewhere. A patient one waits for Fusee's own verdict."""
RETRY_S_MAX = 150.0
PAUSE_S_MAX = 0.4
CLAIMS_PER_ID = 3
_NO_ANSWER = 0
_RETRIED = (_NO_ANSWER, 429, 503, 504, 507)
_KINDS: tuple[Kind, ...] = ("write", "swap", "add", "claim")


class Clients:
    """Makes the calls. `history` is for Porcupine, and `ledger` has the orders and odd answers."""

    _tasks: asyncio.TaskGroup

    def __init__(self, apis: Callable[[], dict[str, Address]], token: str, random: Random) -> None:
        """`apis` returns the hosts that take calls at present."""
        self.history: list[Operation] = []
        self.ledger = Ledger()
        self.only_reads = False
        """Whether the clients begin no change by themselves."""
        self._apis, self._token, self._random = apis, token, random
        self._numbers, self._claims = count(1), count()
        self._values: dict[str, int] = {}
        """The last value seen of each key, so that some swaps succeed."""
        self._order = orders.load()[0]
        self._is_over = False

    @asynccontextmanager
    async def calling(self) -> AsyncGenerator[None]:
        """Call every host while the block runs. Then finish those calls, and read every key."""
        for key in REGISTERS + SUMS:
            status, answer = await self._insist("/runs", {"id": key, "workflow": "cell"})
            require(status == HTTPStatus.OK, f"{key} was not started: {status} {answer}")
        async with asyncio.TaskGroup() as self._tasks:
            for index in range(len(NAMES)):
                for timeout_s in HASTY_S, PATIENT_S:
                    self._tasks.create_task(self._repeat(self._read_any, index, timeout_s))
                    self._tasks.create_task(self._repeat(self._change_any, index, timeout_s))
            yield
            self._is_over = True
        await self._read_all()

    def change_every_cell(self) -> list[asyncio.Task[None]]:
        """Begin a change of each cell. They lie in several shards, and so on several workers."""
        calls: list[Coroutine[Any, Any, None]] = [self.change(key, "write") for key in REGISTERS]
        calls += [self.change(key, "add") for key in SUMS]
        return [self._tasks.create_task(call) for call in calls]

    async def change(
        self, key: str, kind: Kind, host: str = "", timeout_s: float = HASTY_S
    ) -> None:
        """Make one change, and record it unless Fusee says that it has had no effect."""
        host = host or self._random.choice(list(self._apis()))
        call = Operation(key, kind, host, time.monotonic_ns(), next(self._numbers))
        call.expected = self._values.get(key, 0)
        self.history.append(call)
        path, body = _request_of(call)
        status, answer = await self._send(host, path, body, call.argument, timeout_s)
        if timeout_s == PATIENT_S and answer.get("error", {}).get("type") == "NoQuorum":
            self.history.remove(call)  # If it takes effect after all, no call explains that.
            return
        if status in _RETRIED:
            status, answer = await self._insist(path, body, call.argument)
        if status == HTTPStatus.OK or (kind, status) == ("claim", HTTPStatus.CONFLICT):
            call.changed = status == HTTPStatus.OK
            self._end(call, answer["result"] if kind in ("write", "swap") else None)
        else:
            self.ledger.troubles.append(f"{path}: {status} {answer}")

    async def _repeat(self, client: Client, index: int, timeout_s: float) -> None:
        while not self._is_over:
            if index < len(hosts := list(self._apis())):
                await client(hosts[index], timeout_s)
            await asyncio.sleep(self._random.uniform(0, PAUSE_S_MAX))

    async def _change_any(self, host: str, timeout_s: float) -> None:
        if self.only_reads:
            return
        kind = self._random.choice((*_KINDS, *_KINDS, None))
        if kind is None:
            await self._place_order()
        elif kind == "claim":
            await self.change(f"id-{next(self._claims) // CLAIMS_PER_ID}", kind, host, timeout_s)
        else:
            key = self._random.choice(SUMS if kind == "add" else REGISTERS)
            await self.change(key, kind, host, timeout_s)

    async def _read_any(self, host: str, timeout_s: float) -> None:
        """Ask only this host, so that a deposed primary keeps getting the chance to answer."""
        call = Operation(self._random.choice(REGISTERS + SUMS), "read", host, time.monotonic_ns())
        status, answer = await self._send(host, *_request_of(call), next(self._numbers), timeout_s)
        if status not in _RETRIED:
            self._record_read(call, status, answer)

    async def _place_order(self) -> None:
        order = replace(self._order, id=f"order-{next(self._numbers)}")
        self.ledger.placed.add(order.id)
        body = {"id": order.id, "workflow": "checkout", "input": {"order": asdict(order)}}
        status, answer = await self._insist("/runs", body)
        if status == HTTPStatus.OK:
            self.ledger.acknowledged.add(order.id)
        else:
            self.ledger.troubles.append(f"{order.id}: {status} {answer}")

    async def _read_all(self) -> None:
        for key in sorted({one.key for one in self.history}):
            call = Operation(key, "read", "any", time.monotonic_ns())
            status, answer = await self._insist(*_request_of(call))
            if status == HTTPStatus.NOT_FOUND:  # The checker decides whether the run must exist.
                status, answer = HTTPStatus.OK, {"result": (False, 0, 0)}
            self._record_read(call, status, answer)
        for order in sorted(self.ledger.acknowledged):
            _, answer = await self._insist(f"/runs/{order}/result", None)
            self.ledger.receipts[order] = answer.get("result") or answer

    def _record_read(self, call: Operation, status: int, answer: Any) -> None:
        if status == HTTPStatus.OK and answer["result"]:
            self.history.append(call)
            self._end(call, answer["result"])
        else:
            self.ledger.troubles.append(f"a read of {call.key}: {status} {answer}")

    def _end(self, call: Operation, result: tuple[bool, int, int] | None) -> None:
        call.ended_ns = time.monotonic_ns()
        if result is not None:
            call.changed, call.seen = result[0], State(*result[1:])
            self._values[call.key] = call.seen.value

    async def _insist(self, path: str, body: object, number: int = 0) -> tuple[int, Any]:
        """Send a request under one key to each host in turn, until its outcome is known."""
        turn = number = number or next(self._numbers)
        deadline = time.monotonic() + RETRY_S_MAX
        while True:
            hosts, turn = list(self._apis()), turn + 1
            status, answer = await self._send(hosts[turn % len(hosts)], path, body, number, HASTY_S)
            if status not in _RETRIED or time.monotonic() > deadline:
                return status, answer
            await asyncio.sleep(self._random.uniform(0, PAUSE_S_MAX))

    async def _send(
        self, host: str, path: str, body: object, number: int, timeout_s: float
    ) -> tuple[int, Any]:
        headers = {"Authorization": f"Bearer {self._token}", "Idempotency-Key": f"call-{number}"}
        method, query = ("GET", "?wait=30s") if path.endswith("/result") else ("POST", "")
        address, target = self._apis()[host], f"/api/v1{path}{query}"
        with suppress(Unreachable):
            return await ask(address, method, target, body, timeout_s=timeout_s, headers=headers)
        return _NO_ANSWER, {}


def _request_of(call: Operation) -> tuple[str, object]:
    run = f"/runs/{call.key}"
    match call.kind:
        case "read":
            return f"{run}/queries/read" if call.key in REGISTERS + SUMS else f"{run}/result", None
        case "write":
            return f"{run}/updates/write", call.argument
        case "swap":
            return f"{run}/updates/swap", (call.expected, call.argument)
        case "add":
            return f"{run}/signals/add", call.argument
        case "claim":
            start = {"id": call.key, "workflow": "claim", "reuse": "reject"}
            return "/runs", {**start, "input": {"claimant": call.argument}}
