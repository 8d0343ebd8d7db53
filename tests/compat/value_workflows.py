"""A workflow of which `test_values.py` replays a run of the first release."""

from datetime import datetime, timedelta
from typing import Any

from fusee import Context, EncodeError, Engine, Run, Signal, workflow
from tests.support.payload_models import BEFORE_SUMMER, Account, Job, Loose, Meter, Patch, visible

edit = Signal[Patch]("edit")


async def relay(
    patch: Patch, at: datetime, job: Job, meter: Meter
) -> tuple[Patch, datetime, Meter]:
    return patch, at, meter


async def hold(value: Any, loose: Loose) -> Any:
    return value


@workflow
async def values(ctx: Context, patch: Patch, at: datetime, account: Account) -> list[str]:
    """Pass on values that the release changed, accepted or refused, and note what arrives."""
    seen = [repr(visible([patch, at + timedelta(days=1), account]))]
    ctx.on_query("seen")(lambda: seen)
    job = Job(target="prod", dry_run=True)
    seen.append(repr(visible(await ctx.step(relay, Patch(), BEFORE_SUMMER, job, Meter(7)))))
    seen.append(repr(visible(await ctx.step(hold, [BEFORE_SUMMER, Patch()], Loose()))))
    try:
        await ctx.step(hold, None, Loose(anything=(1, 2)))
    except EncodeError:
        seen.append("refused")
    for _ in range(2):
        seen.append(repr(visible(await ctx.wait_for(edit))))
    await ctx.wait_for("finish")
    return seen


async def start(engine: Engine, nickname: str = "new") -> Run[list[str]]:
    """Start the run and send its signals. Doing it again changes nothing."""
    account = Account(name="a")
    account._tenant = "acme"
    start = engine.options(on_conflict="use_existing").start
    run = await start(values, "values", Patch(nickname=nickname), BEFORE_SUMMER, account)
    await run.signal(edit, Patch(phone="1"), signal_id="typed")
    await run.signal("edit", Patch(phone="2"), signal_id="by name")
    return run
