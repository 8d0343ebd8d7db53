"""Execute a scenario's program as workflow code. README.md defines the instructions."""

from __future__ import annotations

import asyncio
from asyncio import CancelledError
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any, NamedTuple, cast

import fusee
from conformance.python.values import EPOCH, MS, POOL, TYPES
from conformance.scenario import ROOT

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from conformance.python.steps import Steps
    from conformance.scenario import Json

QUEUES: dict[str, fusee.Queue] = {}
"""The queues of the request `open`, by name."""
_SEARCH_KEYS: dict[type, Any] = {
    str: fusee.SearchKey[str],
    int: fusee.SearchKey[int],
    float: fusee.SearchKey[float],
    bool: fusee.SearchKey[bool],
    list: fusee.SearchKey[list[str]],
}
_TIMED_OUT = "timed out"
_NOTHING: Any = object()
"""The result of an instruction that adds nothing to `seen`."""


class Doomed(Exception):
    """The error that a program raises."""


class Bug(Exception):
    """The error that a program raises to hold its run."""


class AggregateError(Exception):
    """All parts of an `any` have failed."""


class Branch(NamedTuple):
    """What the instructions of the workflow, or of one call of a handler, have in common."""

    number: int
    input: Any


def search_of(attributes: Json) -> list[Any]:
    """Return the changes of search attributes. None removes one."""
    return [
        _SEARCH_KEYS[type(value)](name).set(value)
        if value is not None
        else fusee.SearchKey[str](name).unset()
        for name, value in attributes.items()
    ]


def options_of(options: Json, key: str = "") -> Json:
    """Return options as the arguments of `options()`. Limits get `key`."""
    found = dict(options)
    if "retry" in found:
        found["retry"] = fusee.Retry(**found["retry"])
    if "limits" in found:
        found["limit"] = [fusee.Limit(**one).key(key) for one in found.pop("limits")]
    if "search" in found:
        found["search"] = search_of(found["search"])
    if "queue_key" in found:
        found["queue"] = QUEUES[found["queue"]].key(found.pop("queue_key"))
    return found


def names_of(error: BaseException) -> str:
    """Return the name of an error's class, and those of its causes."""
    name = type(error).__name__
    has_cause = isinstance(error, fusee.RetriesExhausted | fusee.WorkflowFailed)
    return f"{name} < {names_of(error.__cause__)}" if has_cause and error.__cause__ else name


class Interpreter:
    """The state of one run while it executes its program."""

    def __init__(self, ctx: fusee.Context, steps: Steps, workflows: dict[str, Any]) -> None:
        self._ctx = ctx
        self._steps = steps
        self._workflows = workflows
        self._seen: list[Any] = []
        self._handles: dict[str, Any] = {}
        self._branches = count(1)
        self._waiting: list[tuple[tuple[int, int], Callable[[], bool]]] = []
        self._end: Callable[[], Any] = lambda: list(self._seen)

    async def main(self, program: list[Json], given: Any) -> Any:
        """Execute the program of a run, and return its result."""
        await self._execute(program, Branch(0, given))
        return self._end()

    async def _execute(self, program: list[Json], branch: Branch) -> Any:
        """Execute instructions in order, and return the last result."""
        last = None
        for it in program:
            await self._take_turn(it, branch)
            result = getattr(self, f"_do_{it['do']}")(it, branch)
            if "as" in it:
                self._handles[it["as"]] = result
                continue
            if asyncio.isfuture(result) or asyncio.iscoroutine(result):
                result = await result
            if result is not _NOTHING:
                self._seen.append(last := result)
        return last

    async def _take_turn(
        self, it: Json, branch: Branch, is_ready: Callable[[], bool] = lambda: True
    ) -> None:
        """Wait until the code is at rest, and no instruction of a lower rank is ready."""
        if "rank" not in it:
            return
        waiter, calls = ((branch.number, it["rank"]), lambda: is_ready()), count()  # noqa: PLW0108
        self._waiting.append(waiter)

        def is_next() -> bool:
            ready = [one for one in self._waiting if one[1]()]
            return next(calls) > 0 and min(ready, key=lambda one: one[0], default=None) is waiter

        try:
            await self._ctx.condition(is_next)
        finally:
            self._waiting.remove(waiter)

    def _value(self, value: Any, branch: Branch) -> Any:
        if value == "$seen":
            return list(self._seen)
        if value == "$count":
            return len(self._seen)
        return branch.input if value == "$input" else value

    def _input(self, it: Json, branch: Branch) -> list[Any]:
        return [self._value(it["input"], branch)] if "input" in it else []

    def _id(self, it: Json) -> str:
        return str(it["id"]).replace(ROOT, self._ctx.info.id.partition("-")[0])

    # ------------------------------------------------------------ operations

    def _do_step(self, it: Json, branch: Branch) -> Any:
        options = options_of(it.get("options", {}), self._ctx.info.id)
        pool = options.pop("pool", None)
        ctx = self._ctx.options(**options)

        async def with_input(input: Any) -> Any:
            return await self._steps.run(it, input)

        async def without_input() -> Any:
            return await self._steps.run(it, None)

        function: Any = with_input if "input" in it else without_input
        if pool is not None:
            function = fusee.remote_step[Any, Any](it["name"], pool=pool)
        return ctx.step(it["name"], function, *self._input(it, branch))

    async def _do_decode(self, it: Json, branch: Branch) -> str:
        native, declare = TYPES[it["type"]], cast("Any", fusee.remote_step)
        make = declare[str, native.annotation](f"make {it['type']}", pool=POOL)
        return native.show(await self._ctx.step(make, it["text"]))

    def _do_encode(self, it: Json, branch: Branch) -> Any:
        native, declare = TYPES[it["type"]], cast("Any", fusee.remote_step)
        show = declare[native.annotation, str](f"show {it['type']}", pool=POOL)
        return self._ctx.step(show, native.parse(it["text"]))

    def _do_sleep(self, it: Json, branch: Branch) -> Any:
        name = it.get("name", "")
        if "until_ms" in it:
            return self._ctx.sleep_until(EPOCH + it["until_ms"] * MS, name=name)
        return self._ctx.sleep(it["duration"], name=name)

    def _do_wait(self, it: Json, branch: Branch) -> Any:
        return self._ctx.wait_for(it["signal"], timeout=it.get("timeout"), default=_TIMED_OUT)

    async def _do_offer(self, it: Json, branch: Branch) -> Any:
        deadline = self._ctx.sleep(it["duration"])
        await self._execute(it["body"], branch)
        wait = self._ctx.wait_for(it["signal"])
        await asyncio.wait([deadline, wait], return_when=asyncio.FIRST_COMPLETED)
        return "expired" if wait.cancel() else await wait

    async def _do_condition(self, it: Json, branch: Branch) -> bool:
        size = len(self._seen) + it["more"]
        try:
            await self._ctx.condition(lambda: len(self._seen) >= size, timeout=it.get("timeout"))
        except TimeoutError:
            return False
        return True

    def _do_completion(self, it: Json, branch: Branch) -> Any:
        async def start(completion: fusee.Completion[Any]) -> None:
            self._steps.hand_out(it, completion.token)

        options = options_of(it.get("options", {}))
        ctx = self._ctx.options(retry=options.pop("retry", None))
        return ctx.await_completion(it["name"], Any, start, **options)

    def _do_child(self, it: Json, branch: Branch) -> Any:
        ctx = self._ctx.options(**options_of({"version": "1", **it.get("options", {})}))
        return ctx.child(self._workflows[it["workflow"]], self._id(it), *self._input(it, branch))

    def _do_started(self, it: Json, branch: Branch) -> Any:
        return self._handles[it["child"]].started()

    def _do_send(self, it: Json, branch: Branch) -> Any:
        target = self._handles[it["child"]] if "child" in it else self._ctx.external(self._id(it))
        return target.signal(it["signal"], self._value(it["value"], branch))

    def _do_cancel_run(self, it: Json, branch: Branch) -> Any:
        return self._ctx.external(self._id(it)).cancel(it["reason"])

    def _do_await(self, it: Json, branch: Branch) -> Any:
        return self._handles[it["handle"]]

    def _do_cancel(self, it: Json, branch: Branch) -> Any:
        self._handles[it["handle"]].cancel()
        return _NOTHING

    def _do_outcome(self, it: Json, branch: Branch) -> Any:
        return self._handles[it["handle"]].outcome()

    # ------------------------------------------------------------ calls that end at once

    def _do_now(self, it: Json, branch: Branch) -> str:
        return f"<{(self._ctx.now() - EPOCH) // MS}>"

    def _do_random(self, it: Json, branch: Branch) -> str:
        return f"<{int(self._ctx.random() * 2**53)}>"

    def _do_uuid(self, it: Json, branch: Branch) -> str:
        return f"<{self._ctx.uuid4()}>"

    def _do_info(self, it: Json, branch: Branch) -> Any:
        ctx = self._ctx
        return [ctx.info.id, ctx.info.ordinal, dict(ctx.headers), ctx.should_continue_as_new]

    def _do_note(self, it: Json, branch: Branch) -> Any:
        return self._value(it["value"], branch)

    def _do_search(self, it: Json, branch: Branch) -> Any:
        self._ctx.set_search(*search_of(it["attributes"]))
        return _NOTHING

    def _do_write(self, it: Json, branch: Branch) -> Any:
        fusee.Stream[Any]("out").write_sync(self._value(it["value"], branch))
        return _NOTHING

    def _do_status(self, it: Json, branch: Branch) -> Any:
        self._ctx.set_status_text(it["text"])
        return _NOTHING

    def _do_log(self, it: Json, branch: Branch) -> Any:
        self._ctx.log.debug("%s", it["text"])
        return _NOTHING

    def _do_patch_retired(self, it: Json, branch: Branch) -> Any:
        self._ctx.patch_retired(it["name"])
        return _NOTHING

    def _do_defer_updates(self, it: Json, branch: Branch) -> Any:
        self._ctx.defer_updates()
        return _NOTHING

    # ------------------------------------------------------------ handlers

    def _handle(self, it: Json, value: Any) -> Awaitable[Any]:
        if not it.get("is_silent"):
            self._seen.append(value)
        return self._execute(it.get("body", []), Branch(next(self._branches), value))

    def _do_on_signal(self, it: Json, branch: Branch) -> Any:
        self._ctx.on_signal(it["signal"])(partial(self._handle, it))
        return _NOTHING

    def _do_on_query(self, it: Json, branch: Branch) -> Any:
        def answer(value: Any = None) -> Any:
            if value == "bad":
                raise Doomed("a bad query")
            return [value, list(self._seen)]

        self._ctx.on_query(it["name"])(answer)
        return _NOTHING

    def _do_on_update(self, it: Json, branch: Branch) -> Any:
        def validate(value: Any) -> None:
            if value == it["rejects"]:
                raise fusee.Reject("a bad update")

        handler = self._ctx.on_update(it["name"])(partial(self._handle, it))
        if "rejects" in it:
            handler.validator(validate)
        return _NOTHING

    # ------------------------------------------------------------ the flow of control

    def _do_raise(self, it: Json, branch: Branch) -> Any:
        raise Bug("a bug") if it.get("holds") else Doomed(it["message"])

    def _do_return(self, it: Json, branch: Branch) -> Any:
        self._end = lambda: self._value(it["value"], branch)
        return _NOTHING

    def _do_continue(self, it: Json, branch: Branch) -> Any:
        ctx: Any = self._ctx
        self._end = lambda: ctx.continue_as_new(*self._input(it, branch), version=it.get("version"))
        return _NOTHING

    async def _do_if_input(self, it: Json, branch: Branch) -> Any:
        await self._execute(it["then" if branch.input == it["equals"] else "else"], branch)
        return _NOTHING

    async def _do_patched(self, it: Json, branch: Branch) -> Any:
        await self._execute(it["then" if self._ctx.patched(it["name"]) else "else"], branch)
        return _NOTHING

    async def _do_try(self, it: Json, branch: Branch) -> Any:
        try:
            await self._execute(it["body"], branch)
        except (Exception, CancelledError) as error:
            if isinstance(error, CancelledError) and it.get("swallows") == "errors":
                raise
            await self._take_turn(it, branch)
            self._seen.append(names_of(error))
            await self._execute(it.get("cleanup", []), branch)
            if not it.get("swallows"):
                raise
        return _NOTHING

    async def _do_shield(self, it: Json, branch: Branch) -> Any:
        task = asyncio.create_task(self._execute(it["body"], branch))
        is_cancelled = False
        while not task.done():
            try:
                await asyncio.wait([task])
            except CancelledError:
                is_cancelled = True
        task.result()
        if is_cancelled:
            raise CancelledError
        return _NOTHING

    def _start(self, it: Json, branch: Branch) -> list[asyncio.Task[Any]]:
        return [asyncio.create_task(self._execute(part, branch)) for part in it["parts"]]

    def _do_all(self, it: Json, branch: Branch) -> Any:
        return asyncio.gather(*self._start(it, branch))

    async def _do_all_settled(self, it: Json, branch: Branch) -> Any:
        results = await asyncio.gather(*self._start(it, branch), return_exceptions=True)
        return [names_of(one) if isinstance(one, BaseException) else one for one in results]

    async def _do_race(self, it: Json, branch: Branch) -> Any:
        tasks = self._start(it, branch)
        try:
            return await self._first(tasks, skips_errors=False)
        finally:
            for task in tasks if it.get("cancels") else ():
                task.cancel()

    async def _do_any(self, it: Json, branch: Branch) -> Any:
        return await self._first(self._start(it, branch), skips_errors=True)

    async def _first(self, tasks: list[asyncio.Task[Any]], *, skips_errors: bool) -> Any:
        for future in asyncio.as_completed(tasks):
            try:
                return await future
            except CancelledError as error:
                for task in tasks:
                    task.cancel(*error.args)
                raise
            except Exception:
                if not skips_errors:
                    raise
        raise AggregateError("All promises were rejected")

    async def _do_group(self, it: Json, branch: Branch) -> Any:
        tasks = self._start(it, branch)

        def errors() -> list[BaseException]:
            ended = [task.exception() for task in tasks if task.done() and not task.cancelled()]
            return [error for error in ended if error]

        def have_ended() -> bool:
            return all(task.done() for task in tasks)

        def is_decided() -> bool:
            if it["until"] == "first":
                return any(task.done() for task in tasks)
            return have_ended() or (it["until"] == "error" and bool(errors()))

        cancellation = None
        has_cancelled = False
        while not (has_cancelled and have_ended()):
            reason: tuple[Any, ...] = ()
            try:
                await self._take_turn(it, branch, have_ended if has_cancelled else is_decided)
            except CancelledError as error:
                cancellation, reason = error, error.args
            has_cancelled = True
            for task in tasks:
                task.cancel(*reason)
        for failure in (cancellation, *errors()):
            if failure is not None:
                raise failure
        return _NOTHING
