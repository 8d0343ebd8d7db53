"""One process of a chat in Python: `chat.py FRAMEWORK API CALL URL DIRECTORY AFTER QUESTION...`.

It starts or resumes the run, and prints a line of JSON for each entry of the stream after the
offset `AFTER`. Its last line has the answers and the whole stream. `chat.mjs` does the same.
"""

import asyncio
import json
import sys
from importlib import import_module

import fusee

tokens = fusee.Stream[str]("tokens")


def to_data(entry):
    data = {"offset": entry.offset, "position": entry.position}
    return data | ({"text": entry.value} if isinstance(entry, fusee.StreamItem) else {})


async def main(framework, api, call, url, directory, after, *questions):
    converse = import_module(f"tests.chat_model.with_{framework}").build(url, api, call, tokens)

    @fusee.workflow(name="chat")
    async def chat(ctx: fusee.Context, questions: list[str]) -> list[str]:
        return await converse(ctx, questions)

    async with fusee.Engine.open(directory, workflows=[chat]) as engine:
        run = await engine.options(request_id="once").start(chat, "chat", list(questions))
        async for entry in run.read(tokens, after=int(after), restarts="all"):
            print(json.dumps(to_data(entry)), flush=True)
        answers = await run.result()
        entries = [entry async for entry in run.read(tokens, restarts="all")]
    restarts = [entry for entry in entries if isinstance(entry, fusee.StreamRestart)]
    items = [entry for entry in entries if isinstance(entry, fusee.StreamItem)]
    void = [item.offset for item in items if any(one.voids(item) for one in restarts)]
    print(json.dumps({"answers": answers, "stream": [*map(to_data, entries)], "void": void}))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
