"""The host gives a program the right times after a deploy has added or removed a read."""

import random

import pytest

from tests.host.driver import Until
from tests.support.apps.edited_programs import PAUSES, Traces, builds_of, pauses_of, plan_of
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow]
SEEDS = range(20)


def echo(value, _):
    return value


def query(program, run_id, name):
    return program.call("POST", f"/runs/{run_id}/queries/{name}")["result"]


def generated(builds, paused):
    async def flow(ctx, seed):
        trace, calls, passed = [], [], 0

        def read(number):
            if number in builds[seed].reads:
                trace.append(("read", number, ctx.draw("now")))

        async def handle(kind, number):
            read(number)
            calls.append(kind)

        ctx.on("query", "trace", lambda _: trace)
        ctx.on("signal", "signal", lambda _: handle("signal", 0))
        ctx.on("update", "update", lambda _: handle("update", 1))
        for kind, number in plan_of(seed):
            if kind == "read":
                read(number)
            elif kind == "stamp":
                ctx.draw("uuid")
                trace.append((kind, number, time_us := ctx.draw("now")))
                await ctx.step("work", echo, time_us)
            elif kind == "uuid":
                trace.append((kind, number, ctx.draw("uuid")))
            elif kind == "patch":
                trace.append((kind, number, ctx.patched("fee")))
            elif kind == "search":
                ctx.do("search", attributes={"stage": number})
            elif kind in ("wait", "signal", "update"):
                paused[seed] = passed = passed + 1
                if kind == "wait":
                    await ctx.op("wait", name="wait")
                else:
                    await Until(lambda kind=kind: kind in calls)
                    calls.remove(kind)
            else:
                for op in [ctx.step("work", echo, n) for n in range(3 if kind == "map" else 1)]:
                    await op
        paused[seed] = passed + 1
        await Until(lambda: False)

    return flow


def test_any_sequence_of_deploys_keeps_the_times_and_the_decisions(open_host, tmp_path):
    rng, traces = random.Random(0), {seed: Traces() for seed in SEEDS}
    for deploy in range(PAUSES + 1):
        builds, paused = {seed: rng.choice(builds_of(seed)) for seed in SEEDS}, {}
        flow = generated(builds, paused)
        program = open_host([flow], dir=str(tmp_path), features=["batches"])
        for seed in SEEDS:
            if deploy:
                traces[seed].check(builds[seed], query(program, seed, "trace"))
                kind = pauses_of(plan_of(seed))[deploy - 1]
                route = "updates" if kind == "update" else "signals"
                program.call("POST", f"/runs/{seed}/{route}/{kind}")
            else:
                program.start(flow, str(seed), seed)
        wait_until(lambda paused=paused, deploy=deploy: paused == dict.fromkeys(SEEDS, deploy + 1))
        for seed in SEEDS:
            traces[seed].check(builds[seed], query(program, seed, "trace"))
        program.close()


@pytest.mark.parametrize("edit", ["none", "added", "removed"])
def test_a_loop_that_depends_on_the_time_is_replayed_only_a_few_times(open_host, tmp_path, edit):
    def polling(logs):
        async def flow(ctx):
            times = []
            ctx.on("query", "times", lambda _: times)
            while len(times) < 30:
                if logs:
                    ctx.draw("now")
                ctx.draw("uuid")
                times.append(ctx.draw("now"))
                await ctx.step(f"work {times[-1] % 1000}", echo)
            await ctx.op("wait", name="end")

        return flow

    program = open_host([flow := polling(edit == "removed")], dir=str(tmp_path))
    program.start(flow, "a")
    wait_until(lambda: len(query(program, "a", "times")) == 30)
    times = query(program, "a", "times")
    program.close()
    program = open_host([polling(edit == "added")], dir=str(tmp_path), features=["batches"])

    assert query(program, "a", "times") == times
    loads = {one["run"] for one in program.received if one["type"] == "turn"}
    assert len(loads) <= (1 if edit == "none" else 4)
