"""The flat yardstick: the least work that a durable step can take in pure Python.

It does the unavoidable parts of a real step and nothing else. A run is an asyncio task on a loop
of its own, and each step is a future. Arguments and results go through JSON. Typed records are
packed into a hash-chained batch, which is cut into tagged sectors and stored with one synchronous
direct write. A step's function starts only after that write, in a context of its own.

There are no errors, retries, timers, replay or run store, so this is a measure and not an engine.
Do not change the work that it does: that would move the bound on the local chain.
"""

from __future__ import annotations

import asyncio
import contextvars
import mmap
import os
import struct
import time
from asyncio import Future, Task, _enter_task, _leave_task, _set_running_loop
from collections import deque
from collections.abc import Callable, Coroutine
from hashlib import blake2b
from pathlib import Path
from typing import Any

import msgspec

SECTOR_BYTES, TAG_BYTES, BLOCK_BYTES = 512, 8, 4096
DATA_BYTES = SECTOR_BYTES - TAG_BYTES
FILE_BYTES, FRAME_BYTES_MAX = 8 << 20, 1 << 20
SLICE_S = 0.001
"""How long the yardstick keeps the host's event loop before it lets other callbacks run."""

_HEADER = struct.Struct("<QQQI16s16s")
_encode = msgspec.json.Encoder().encode
_decode = msgspec.json.Decoder(int).decode
_pack_into = msgspec.msgpack.Encoder().encode_into
_current_step: contextvars.ContextVar[FlatStep] = contextvars.ContextVar("current_step")

AsyncFunction = Callable[..., Coroutine[Any, Any, int]]


class Scheduled(msgspec.Struct, array_like=True, tag=1, gc=False):
    """The record of a step that is about to start."""

    position: int
    name: str


class Completed(msgspec.Struct, array_like=True, tag=2, gc=False):
    """The record of a step's result."""

    position: int
    payload: bytes
    at_us: int


class FlatStep(Future[int]):
    """A step: the future that the workflow awaits, and the call that resolves it."""

    __slots__ = ("args", "encoded_args", "function", "position", "run")
    args: tuple[int, ...]
    encoded_args: bytes
    function: AsyncFunction
    position: int
    run: FlatRun


class FlatRun:
    """A run. It is both the workflow's context and the event loop of the workflow's task."""

    __slots__ = ("callbacks", "gate", "id", "position", "records", "result", "task")

    def __init__(
        self, workflow: AsyncFunction, run_id: str, steps: int, gate: list[FlatStep]
    ) -> None:
        self.id, self.gate, self.position = run_id, gate, 0
        self.callbacks: deque[tuple[Any, ...]] = deque()
        self.records: list[Scheduled | Completed] = [Scheduled(0, run_id)]
        self.result: Future[int] = asyncio.get_running_loop().create_future()
        loop: Any = self
        self.task = Task(workflow(self, steps), loop=loop)

    def step(self, function: AsyncFunction, *args: int) -> FlatStep:
        """Record a step and hold it at the gate until the record is durable."""
        loop: Any = self
        step = FlatStep(loop=loop)
        self.position += 1
        step.run, step.position, step.function = self, self.position, function
        step.args, step.encoded_args = args, _encode(args)
        self.records.append(Scheduled(self.position, function.__qualname__))
        self.gate.append(step)
        return step

    def call_soon(self, callback: Callable[..., object], *args: object, context: Any) -> None:
        """Queue a callback of the task. asyncio needs only this and the next two of a loop."""
        self.callbacks.append((context, callback, args))

    get_debug = staticmethod(bool)
    is_running = staticmethod(lambda: True)


class FlatEngine:
    """Run one workflow at a time, with one durable write before each step. Create it in a task."""

    def __init__(self, path: Path) -> None:
        with path.open("wb") as file:
            file.write(bytes(FILE_BYTES + FRAME_BYTES_MAX))
            file.flush()
            os.fsync(file.fileno())
        try:
            self._fd = os.open(path, os.O_RDWR | os.O_DSYNC | getattr(os, "O_DIRECT", 0))
        except OSError:  # The file system refuses direct I/O.
            self._fd = os.open(path, os.O_RDWR | os.O_DSYNC)
        self._buffer = memoryview(mmap.mmap(-1, FRAME_BYTES_MAX))
        self._loop = asyncio.get_running_loop()
        self._task: Any = asyncio.current_task()
        self._context = contextvars.copy_context()
        self._gate: list[FlatStep] = []
        self._body = bytearray()
        self._hash, self._offset = bytes(16), 0
        self.frames: list[bytes] = []
        """Every frame written. An engine also keeps recent batches, for its run store."""

    def close(self) -> None:
        """Close the log file."""
        os.close(self._fd)

    async def run(self, workflow: AsyncFunction, run_id: str, steps: int) -> int:
        """Run a workflow to its end and return its result."""
        run = FlatRun(workflow, run_id, steps, self._gate)
        self._loop.call_soon(self._advance, run, None, b"")
        return await run.result

    def _advance(self, run: FlatRun, step: FlatStep | None, payload: bytes) -> None:
        """Repeat for one time slice: deliver a result, write the records, call the next step."""
        loop, deadline = self._loop, time.monotonic() + SLICE_S
        while time.monotonic() < deadline:
            now_us = time.time_ns() // 1000
            if step is not None:
                run.records.append(Completed(step.position, payload, now_us))
                step.set_result(_decode(payload))
            _set_running_loop(run)  # type: ignore[arg-type]
            while run.callbacks:
                context, callback, args = run.callbacks.popleft()
                context.run(callback, *args)
            _set_running_loop(loop)
            if is_done := run.task.done():
                run.records.append(Completed(0, _encode(run.task.result()), now_us))
            _pack_into((run.id, run.records), self._body, -1)
            run.records.clear()
            self._write(now_us)
            if is_done:
                run.result.set_result(run.task.result())
                return
            step = self._gate.pop()
            _enter_task(loop, self._task)
            payload = self._context.copy().run(_call, step)
            _leave_task(loop, self._task)
        loop.call_soon(self._advance, run, step, payload)

    def _write(self, now_us: int) -> None:
        """Hash the pending records into a frame, tag each sector, and write the frame durably."""
        body, op = bytes(self._body), len(self.frames) + 1
        self._body.clear()
        body_hash = blake2b(body, digest_size=16).digest()
        header = _HEADER.pack(op, 1, now_us, len(body), self._hash, body_hash)
        self._hash = blake2b(header, digest_size=16).digest()
        frame = header + self._hash + blake2b(self._hash, digest_size=16).digest() + body
        self.frames.append(frame)
        blocks = -(-len(frame) // (BLOCK_BYTES // SECTOR_BYTES * DATA_BYTES))
        size = blocks * BLOCK_BYTES
        padded = frame.ljust(size // SECTOR_BYTES * DATA_BYTES, b"\0")
        sectors = [padded[at : at + DATA_BYTES] for at in range(0, len(padded), DATA_BYTES)]
        self._buffer[:size] = op.to_bytes(TAG_BYTES, "little").join([b"", *sectors])
        os.pwrite(self._fd, self._buffer[:size], self._offset)
        self._offset = (self._offset + size) % FILE_BYTES


def _call(step: FlatStep) -> bytes:
    """Call a step's function, which must not suspend, and return its encoded result."""
    _current_step.set(step)
    try:
        step.function(*step.args).send(None)
    except StopIteration as returned:
        return _encode(returned.value)
    raise RuntimeError("the flat yardstick cannot run a step function that suspends")
