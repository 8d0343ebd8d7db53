"""A workflow of which `test_durations.py` replays a run of the first release."""

from fusee import Context, Engine, Retry, workflow
from tests.support.waiting import until

TEXTS = ("10 min", "PT10M", "10", "10M", "1y", "1h 30m", " 10m ", "1 s")


async def note(text: str) -> str:
    return text


@workflow
async def reminders(ctx: Context) -> list[str]:
    """Pass each text to every call that takes a duration; a refusal leads to another branch."""
    seen = []
    ctx.on_query("seen")(lambda: seen)
    for text in TEXTS:
        for call in (
            lambda text: ctx.sleep(text).cancel(),
            lambda text: ctx.wait_for("never", timeout=text).cancel(),
            lambda text: ctx.options(timeout=text),
            lambda text: Retry(initial=text),
        ):
            try:
                call(text)
            except ValueError as error:
                seen.append(str(error))
                await ctx.step("refused", note, text)
            else:
                seen.append("accepted")
                await ctx.step("accepted", note, text)
    await ctx.wait_for("finish")
    return seen


async def start(directory: str) -> list[str]:
    """Bring a run up to its last wait, and return what it has seen."""
    async with Engine.open(directory, workflows=[reminders]) as engine:
        run = await engine.start(reminders, "reminders")
        await until(
            run.describe, lambda info: any(op.name == "finish" for op in info.pending), every_s=0.01
        )
        return await run.query("seen")
