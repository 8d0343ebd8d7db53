from collections.abc import AsyncIterator

import fusee
from examples.manual.python.services import charge


async def ask_model(question: str) -> AsyncIterator[str]:
    """Stand for a language model, whose first answer breaks off."""
    yield "Take "
    if fusee.current_step().attempt == 1:
        raise ConnectionError(f"no answer to {question!r}")
    yield "the train."


# begin streams/write
progress = fusee.Stream[str]("progress")


@fusee.workflow
async def booking(ctx: fusee.Context) -> None:
    await progress.write("charging")
    await ctx.step(charge, 990)
    await progress.write("booked")


# end streams/write


async def follow(engine: fusee.Engine) -> None:
    # begin streams/read
    async for item in engine.get(booking, "booking-1").read(progress, restarts=False):
        print(item.value)
    # end streams/read


async def show_latest(engine: fusee.Engine) -> None:
    # begin streams/latest
    print(await engine.get(booking, "booking-1").latest(progress))
    # end streams/latest


# begin streams/step
tokens = fusee.Stream[str]("tokens")


async def answer(question: str) -> None:
    async for token in ask_model(question):
        await tokens.write(token)


@fusee.workflow
async def chat(ctx: fusee.Context, question: str) -> None:
    await ctx.options(retry=fusee.Retry(3)).step(answer, question)


# end streams/step


# begin streams/restarts
async def read_answer(engine: fusee.Engine) -> str:
    items: list[fusee.StreamItem[str]] = []
    async for entry in engine.get(chat, "chat-1").read(tokens):
        if isinstance(entry, fusee.StreamRestart):
            items = [item for item in items if not entry.voids(item)]
        else:
            items.append(entry)
    return "".join(item.value for item in items)


# end streams/restarts
