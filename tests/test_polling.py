"""Tests poll only through `tests.support.waiting`, whose helpers say what they waited for."""

import ast
import asyncio
import re
import subprocess
import sys
from itertools import count
from pathlib import Path

import pytest

from tests.support.aio import in_loop, in_loop_ahead, let_pass
from tests.support.waiting import until, wait_until

TESTS = Path(__file__).parent
PAUSES = {"asyncio.sleep", "time.sleep", "sleep", "spin", "os.sched_yield"}
PROGRESS = re.compile(r"\b(readline|receive|take|run_next|run_turns|advance|inherit|live)\(")
"""Calls that consume input or do a part of the work, so that their loop needs no other body."""
ALLOWED = {
    "embed/group/test_served_pools.py: compute": "a step whose loop is its work",
    "embed/steps/test_closing.py: pages": "a step whose sleeps are its work",
    "integrations/tasks_project/blog/tasks.py: publish": "a project that cannot import the tests",
    "io/host/test_clock.py: test_monotonic_time_is_in_nanoseconds_and_never_goes_back": (
        "it compares two clocks"
    ),
    "support/waiting.py: until": "the async helper",
    "support/waiting.py: wait_until": "the synchronous helper",
}
"""The functions whose loops look like polling, each with the reason why it keeps its loop."""
FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
LOOPS = (ast.While, ast.For)


def parts_of(node):
    """Yield the nodes below a node, without those of inner loops and functions."""
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, FUNCTIONS + LOOPS):
            yield child
            yield from parts_of(child)


def is_pause(node):
    match node:
        case ast.Expr(ast.Await(ast.Call(function)) | ast.Call(function)):
            return ast.unparse(function) in PAUSES
    return False


def is_polling(loop):
    """Tell whether a loop only waits for its condition, or pauses between its tries to leave.

    A loop that works towards its condition, such as one that moves a clock, is not polling.
    """
    if isinstance(loop, ast.While) and not isinstance(loop.test, ast.Constant):
        if not all(is_pause(one) or isinstance(one, ast.Pass | ast.Assert) for one in loop.body):
            return False
        return any(map(is_pause, loop.body)) or not PROGRESS.search(ast.unparse(loop))
    parts = list(parts_of(loop))
    leaves = any(isinstance(one, ast.Break | ast.Return) for one in parts)
    return leaves and any(map(is_pause, parts))


def polling_functions(node, name="<module>"):
    """Yield the name of the function around each polling loop."""
    if isinstance(node, LOOPS) and is_polling(node):
        yield name
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, ast.expr):
            yield from polling_functions(child, node.name if isinstance(node, FUNCTIONS) else name)


@pytest.mark.style
def test_no_test_has_a_polling_loop_of_its_own():
    sources = {path.relative_to(TESTS).as_posix(): path.read_text() for path in TESTS.rglob("*.py")}

    found = {
        f"{path}: {name}"
        for path, source in sources.items()
        if any(word in source for word in ("while ", *PAUSES))
        for name in polling_functions(ast.parse(source))
    }

    assert sorted(found - ALLOWED.keys()) == [], "use a helper of tests.support.waiting"
    assert sorted(ALLOWED.keys() - found) == [], "remove these from ALLOWED"


@pytest.mark.parametrize(
    "loop",
    [
        "while not calls: await asyncio.sleep(0)",
        "while not calls: await spin()",
        "while not await engine.count(): pass",
        "while not path.exists(): assert time.monotonic() < deadline; time.sleep(0.1)",
        "while True:\n  if calls: return\n  await asyncio.sleep(0.01)",
        "while True:\n  try: return connect()\n  except OSError: sleep(1)",
        "for _ in range(100):\n  if calls: break\n  time.sleep(0.1)",
    ],
)
def test_a_planted_polling_loop_is_found(loop):
    assert list(polling_functions(ast.parse(f"async def planted():\n {loop}"))) == ["planted"]


@pytest.mark.parametrize(
    "loop",
    [
        "while not task.done(): await pass_time(1)",
        "while not task.done(): disk.release(); await spin()",
        "while 'ready' not in (line := output.readline()): assert line",
        "while not paid: await ctx.sleep('1h')",
        "while True: await asyncio.sleep(1)",
        "for word in words: await out.write(word); await asyncio.sleep(0.01)",
    ],
)
def test_a_loop_that_drives_a_test_or_is_its_workload_is_accepted(loop):
    assert list(polling_functions(ast.parse(f"async def fine():\n {loop}"))) == []


@in_loop
async def test_a_wait_returns_the_first_accepted_value():
    numbers = count()

    assert wait_until(numbers.__next__) == 1
    assert await until(numbers.__next__, lambda number: number > 3) == 4
    assert await until(lambda: asyncio.sleep(0, next(numbers)), lambda number: number > 6) == 7


@in_loop
async def test_a_wait_that_gives_up_shows_its_condition_and_the_last_value():
    calls = ["charge"]
    said = r"(?s)0 s have passed.*list\.copy.*\"ship\" in seen.*last value was \['charge'\]"

    with pytest.raises(AssertionError, match=said):
        await until(calls.copy, lambda seen: "ship" in seen, timeout_s=0)
    with pytest.raises(AssertionError, match=f"{said}\nthe log"):
        wait_until(calls.copy, lambda seen: "ship" in seen, timeout_s=0, details=lambda: "the log")


@in_loop
async def test_a_wait_goes_on_only_after_the_exceptions_that_it_expects():
    texts = iter(["no", "1", "no", "2", "no", "no"])

    def parse():
        return int(next(texts))

    assert wait_until(parse, retry_on=ValueError) == 1
    assert await until(parse, retry_on=ValueError) == 2
    with pytest.raises(ValueError, match="invalid literal"):
        wait_until(parse, retry_on=OSError)
    with pytest.raises(ValueError, match="invalid literal"):
        await until(parse)


@in_loop_ahead
async def test_a_wait_does_not_depend_on_the_clock_of_the_loop(loop):
    hours = count()

    def pass_an_hour():
        let_pass(3600)
        return next(hours)

    with loop.stopped_clock():
        assert await until(pass_an_hour, lambda hour: hour == 3) == 3
        assert await until(hours.__next__, lambda hour: hour == 6) == 6


@pytest.mark.real
def test_a_wait_fails_when_its_process_ends_before_the_event(tmp_path):
    with subprocess.Popen([sys.executable, "-c", "raise SystemExit(3)"]) as process:
        with pytest.raises(AssertionError, match="the process has ended with code 3"):
            wait_until((tmp_path / "never").exists, process=process)
        assert wait_until(tmp_path.exists, process=process)
