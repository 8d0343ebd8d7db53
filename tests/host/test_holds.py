"""What a program does wrong holds only its run: live, in a replay and after an eviction."""

import pytest

from tests.host.conftest import held
from tests.host.driver import Failure, Program
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real


def asks_for_a_hold(ctx):
    ctx.hold = "an unhandled rejection"


def makes_a_refused_call(ctx):
    ctx.do("search", attributes={"Tags": {"nested": 1}})


def raises(ctx):
    raise Failure({"type": "TypeError", "message": "no total"}, hold=True)


FAULTS = {
    asks_for_a_hold: ("refused-call", "the code has made an unhandled rejection"),
    makes_a_refused_call: ("refused-call", "the code has made a call that is refused"),
    raises: ("hold_on:TypeError", "the code raised TypeError"),
}
MOMENTS = ("live", "eviction", "replay")
broken = {}
"""The fault of each run whose code has one."""


class HoldingProgram(Program):
    def send(self, kind, **fields):
        if kind == "commands" and hasattr(run := self.runs[fields["run"]], "hold"):
            fields.update(commands=[], hold=run.hold)
        super().send(kind, **fields)


async def flow(ctx, run_id):
    ctx.on("query", "evict", lambda _: ctx.draw("now"))  # A query that calls ctx reloads its run.
    if run_id in broken:
        broken[run_id](ctx)
    await ctx.op("wait", name="end")


async def sound(ctx):
    return 1


@pytest.fixture(scope="module")
def holds(tmp_path_factory):
    """Return each run's reason and description. The runs share hosts, which start slowly."""
    directory, found = str(tmp_path_factory.mktemp("holds") / "d"), {}

    def note(run_id):
        text = held(program, run_id)
        found[run_id] = program.call("GET", f"/runs/{run_id}")["held"], text

    program = HoldingProgram([flow, sound], dir=directory)
    try:
        for fault in FAULTS:
            live, evicted, replayed = (f"{fault.__name__}-{moment}" for moment in MOMENTS)
            broken[live] = fault
            for run_id in (live, evicted, replayed):
                program.start(flow, run_id, run_id)
            wait_until(lambda last=replayed: program.call("GET", f"/runs/{last}")["pending"])
            broken[evicted] = broken[replayed] = fault
            program.ask("call", method="POST", path=f"/runs/{evicted}/queries/evict", body=None)
            note(live)
            note(evicted)
        assert program.close() == 0
        program = HoldingProgram([flow, sound], dir=directory)
        for fault in FAULTS:
            program.call("POST", f"/runs/{fault.__name__}-replay/signals/end", 1)
            note(f"{fault.__name__}-replay")
        program.start(sound, "other")
        assert program.result("other") == 1
    finally:
        program.kill()
        broken.clear()
    return found


@pytest.mark.parametrize("moment", MOMENTS)
@pytest.mark.parametrize("fault", FAULTS)
def test_a_fault_of_the_program_holds_only_its_run(holds, fault, moment):
    reason, text = holds[f"{fault.__name__}-{moment}"]

    assert reason == (FAULTS[fault][0] if moment == "live" else "nondeterminism")
    assert FAULTS[fault][1] in text
