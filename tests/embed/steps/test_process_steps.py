"""Steps with `process=True`: real worker processes, and what is refused before one starts."""

from __future__ import annotations

import asyncio
import functools
import os
import signal
import subprocess
import sys
import textwrap
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

import fusee
from fusee import Context, Engine, Retry, Signal, current_step
from fusee.base.errors import EncodeError, StepCancelled, StepTimeout
from fusee.testing import Faults, Simulator
from sim.harness.engine_group import Group
from tests.support.aio import in_loop, run_on, until
from tests.support.children import environment
from tests.support.waiting import wait_until

STOP = Signal[str]("stop")


@dataclass
class Report:
    pid: int
    key: str
    attempt: int
    total: int


class Declined(Exception):
    def __init__(self, *, code: int) -> None:  # Pickle could not rebuild this one.
        super().__init__(f"declined with {code}")
        self.code = code


@fusee.step(process=True)
def compute(upto: int) -> Report:
    step = current_step()
    return Report(os.getpid(), step.key, step.attempt, sum(range(upto)))


@fusee.step(process=True)
def misbehave(how: str, place: str) -> Any:
    """Do what `how` says in the first attempt, after noting the process ID in `place`."""
    step = current_step()
    if step.attempt > 1:
        return "recovered"
    Path(place, f"{os.getpid()}.pid").touch()
    match how:
        case "raise":
            raise Declined(code=402)
        case "exit":
            sys.exit(3)
        case "die":
            os.kill(os.getpid(), signal.SIGKILL)
        case "unpicklable":
            return lambda: None
        case "hang":
            sum(range(10**15))  # Keeps the interpreter lock, so the worker reads no request.
        case "watch":
            wait_until(lambda: step.cancelled)
            return "stopped early"
        case "wait":
            wait_until(Path(place, "go").exists)
            return str(os.getpid())
    return sorted(os.readlink(fd) for fd in Path("/proc/self/fd").iterdir() if fd.exists())


@fusee.workflow
async def computes(ctx: Context, count: int) -> list[Report]:
    return await asyncio.gather(*(ctx.step(compute, 10 + n) for n in range(count)))


@fusee.workflow
async def misbehaves(
    ctx: Context, how: str, place: str, attempts: int = 1, limit: float | None = None
) -> Any:
    retry = Retry(attempts, initial=0) if attempts > 1 else None
    op = ctx.options(retry=retry, timeout=limit).step(misbehave, how, place)
    await asyncio.wait((op, ctx.wait_for(STOP)), return_when=asyncio.FIRST_COMPLETED)
    op.cancel()
    return await op.outcome()


def engine_of(path: Any = ":memory:", processes: int = 1, **settings: Any) -> Engine:
    flows = [computes, misbehaves]
    return Engine.open(path, workflows=flows, step_processes=processes, drain=0, **settings)


async def workers_in(place: Path, count: int = 1) -> list[int]:
    """Wait until functions run in so many workers; return their process IDs."""
    return await until(
        lambda: [int(file.stem) for file in place.glob("*.pid")],
        lambda found: len(found) >= count,
        every_s=0.005,
    )


async def cause_of(result: Any) -> BaseException | None:
    with pytest.raises(fusee.WorkflowFailed) as failed:
        await result
    return failed.value.__cause__


def is_running(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except FileNotFoundError, ProcessLookupError:
        return False


@pytest.mark.real
@pytest.mark.parametrize("library", ["asyncio", "uvloop"])
def test_steps_share_a_bounded_pool_that_ends_with_the_engine(library):
    async def test() -> None:
        async with engine_of(processes=2) as engine:
            reports = await engine.run(computes, "a", 8)

        assert [(one.key, one.attempt, one.total) for one in reports] == [
            (f"a/1/{n + 1}", 1, sum(range(10 + n))) for n in range(8)
        ]
        pids = {one.pid for one in reports}
        assert len(pids) == 2
        assert os.getpid() not in pids
        assert not any(map(is_running, pids))

    run_on(library, test())


@pytest.mark.real
@in_loop
async def test_errors_of_a_worker_reach_the_code_and_leave_the_worker_usable(tmp_path):
    place = str(tmp_path)
    async with engine_of(strict=False) as engine:
        declined = await cause_of(engine.run(misbehaves, "a", "raise", place))
        exited = await cause_of(engine.run(misbehaves, "b", "exit", place))
        unfit = await cause_of(engine.run(misbehaves, "c", "unpicklable", place, 2))
        retried = await engine.run(misbehaves, "d", "raise", place, 2)

    assert isinstance(declined, Declined)
    assert declined.code == 402
    assert "in misbehave" in "".join(declined.__notes__)
    assert fusee.is_error(exited, "SystemExit")
    assert isinstance(unfit, EncodeError)
    assert retried == "recovered"
    assert len(await workers_in(tmp_path)) == 1


@pytest.mark.real
@in_loop
async def test_a_worker_that_dies_fails_one_attempt_and_is_replaced(tmp_path):
    async with engine_of() as engine:
        died = await cause_of(engine.run(misbehaves, "a", "die", str(tmp_path)))
        retried = await engine.run(misbehaves, "b", "die", str(tmp_path), 2)
        (idle,) = await engine.run(computes, "c", 1)
        os.kill(idle.pid, signal.SIGKILL)
        await until(lambda: not is_running(idle.pid), every_s=0.001)
        (after,) = await engine.run(computes, "d", 1)

    assert isinstance(died, ChildProcessError)
    assert "signal 9" in str(died)
    assert retried == "recovered"
    assert after.attempt == 1


@pytest.mark.real
@pytest.mark.slow
@in_loop
async def test_a_function_that_ignores_its_timeout_or_cancellation_is_killed(tmp_path):
    async with engine_of(processes=2) as engine:
        cancelled = await engine.start(misbehaves, "a", "hang", str(tmp_path))
        await workers_in(tmp_path)
        await cancelled.signal(STOP, "now")
        timed_out = await cause_of(engine.run(misbehaves, "b", "hang", str(tmp_path), 1, 0.2))

        assert isinstance(timed_out, StepTimeout)
        assert isinstance(await cause_of(cancelled.result()), StepCancelled)
        await engine.runtime.runner.idle(300)
        assert not any(map(is_running, await workers_in(tmp_path)))
        assert len(await engine.run(computes, "c", 1)) == 1


@pytest.mark.real
@in_loop
async def test_a_function_sees_its_cancellation_and_a_waiting_one_never_runs(tmp_path):
    async with engine_of() as engine:
        running = await engine.start(misbehaves, "a", "watch", str(tmp_path))
        await workers_in(tmp_path)
        waiting = await engine.start(misbehaves, "b", "die", str(tmp_path))
        await waiting.signal(STOP, "now")
        assert isinstance(await cause_of(waiting.result()), StepCancelled)

        await running.signal(STOP, "now")

        assert await running.result() == "stopped early"
        assert len(await engine.run(computes, "c", 1)) == 1


@pytest.mark.real
@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
@in_loop
async def test_a_worker_holds_no_file_and_no_socket_of_the_engine(tmp_path):
    async with engine_of(tmp_path / "data") as engine:
        held = await engine.run(misbehaves, "a", "list descriptors", str(tmp_path))

    inherited = {os.readlink(f"/proc/self/fd/{fd}") for fd in (1, 2)}
    assert [one for one in set(held) - inherited if not one.startswith("pipe:")] == ["/dev/null"]


@pytest.mark.real
@pytest.mark.parametrize(("how", "counts"), [("wait", True), ("watch", False)])
@in_loop
async def test_a_worker_of_a_deposed_primary_counts_unless_it_saw_the_stop(tmp_path, how, counts):
    group = Group()
    async with group.joined(misbehaves) as one, group.joined(misbehaves) as two:
        group.elect(one)
        await group.settle()
        run = await one.engine.start(misbehaves, "a", how, str(tmp_path))
        (first,) = await workers_in(tmp_path)

        group.depose()
        (tmp_path / "go").touch()
        await one.engine.runtime.runner.idle(300)

        assert one.member.forwarder.queued == counts
        if counts:
            group.elect(one)
            assert await run.result() == str(first)
        assert not two.engine.runtime.runner.running


SCRIPT = """
    import asyncio, dataclasses, os, sys
    import fusee

    @dataclasses.dataclass
    class Size:
        bytes: int

    class TooSmall(Exception):
        pass

    @fusee.step(process=True)
    def double(size: Size) -> Size:
        if not size.bytes:
            raise TooSmall
        if size.bytes < 0:
            print(os.getpid(), flush=True)
            sum(range(10**15))
        return Size(2 * size.bytes)

    @fusee.workflow
    async def flow(ctx: fusee.Context, size: int) -> Size:
        try:
            await ctx.step(double, Size(0))
        except TooSmall:
            return await ctx.step(double, Size(size))

    async def main():
        async with fusee.Engine.open(":memory:", workflows=[flow]) as engine:
            print(await engine.run(flow, "a", int(sys.argv[1])))
"""
GUARDED = """
    if __name__ == "__main__":
        asyncio.run(main())
"""


def script(place: Path, ending: str, *arguments: str) -> subprocess.Popen[str]:
    (place / "app.py").write_text(textwrap.dedent(SCRIPT + ending))
    return subprocess.Popen(
        [sys.executable, *arguments],
        cwd=place,
        env=environment(),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


@pytest.mark.real
@pytest.mark.parametrize("how", [["app.py"], ["-m", "app"]], ids=" ".join)
def test_functions_and_classes_of_the_main_module_work(tmp_path, how):
    with script(tmp_path, GUARDED, *how, "21") as app:
        assert app.communicate(timeout=300)[0] == "Size(bytes=42)\n"


@pytest.mark.real
def test_a_main_module_without_a_guard_fails_with_the_fix(tmp_path):
    with script(tmp_path, "    asyncio.run(main())\n", "app.py", "21") as app:
        said = app.communicate(timeout=300)[0]

    assert app.returncode == 1
    assert 'start the application only under `if __name__ == "__main__":`' in said


@pytest.mark.real
@pytest.mark.skipif(sys.platform != "linux", reason="elsewhere a worker must read its pipe")
def test_a_worker_that_keeps_the_interpreter_lock_dies_with_its_killed_parent(tmp_path):
    with script(tmp_path, GUARDED, "app.py", "-1") as app:
        worker = int(app.stdout.readline())

        app.kill()

        try:
            app.communicate(timeout=120)  # The worker holds the other end of this pipe.
        finally:
            if is_running(worker):
                os.kill(worker, signal.SIGKILL)


async def waits() -> None:
    pass


def closure() -> Any:
    def inner() -> None:
        pass

    return inner


@pytest.mark.parametrize(
    ("function", "fix"),
    [
        (waits, "make it a plain `def`"),
        (lambda: None, "write it with `def`"),
        (closure(), "move it to the top level"),
    ],
)
def test_what_no_worker_can_run_is_refused_at_the_definition(function, fix):
    with pytest.raises(TypeError, match=fix):
        fusee.step(process=True)(function)


@in_loop
async def test_an_async_wrapper_around_a_process_step_is_refused_at_the_call():
    @functools.wraps(compute)
    async def wrapper(upto: int) -> Report:
        return compute(upto)

    @fusee.workflow
    async def wrapped(ctx: Context) -> Report:
        return await ctx.step(wrapper, 1)

    async with Engine.open(":memory:", workflows=[wrapped]) as engine:
        assert "is async" in str(await cause_of(engine.run(wrapped, "a")))


@pytest.mark.real
def test_a_function_of_a_session_without_a_file_is_refused():
    code = "import fusee\n@fusee.step(process=True)\ndef f(): pass"

    done = subprocess.run(
        [sys.executable, "-c", code], env=environment(), capture_output=True, text=True, check=False
    )

    assert "move it into a module and import it" in done.stderr


def test_counts_of_processes_are_checked():
    with pytest.raises(TypeError, match="step_processes"):
        fusee.step(process=4)  # type: ignore[call-overload]
    with pytest.raises(ValueError, match="step_processes=0"):
        engine_of(processes=0)


@pytest.mark.parametrize("is_cold", [False, True])
def test_the_simulator_runs_the_function_in_its_own_process(is_cold):
    async def scenario(sim: Simulator) -> None:
        reports = await sim.engine.run(computes, "a", 3)
        assert {one.pid for one in reports} == {os.getpid()}

    Simulator([computes], seed=1, faults=Faults(crash=0.2, cold_process=is_cold)).run(scenario)
