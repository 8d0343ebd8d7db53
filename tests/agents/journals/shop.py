"""What the stored conversations of both frameworks share: the model, and how a run is driven.

Earlier releases import this module and the two applications. The stored journals must replay on
them, so add conversations, but do not change the existing ones.
"""

import asyncio
from contextlib import contextmanager

from openai import AsyncOpenAI, DefaultAsyncHttpxClient
from pydantic import BaseModel, Field, PrivateAttr

import fusee
from tests.agents.model_server import ModelServer, Reply
from tests.support.waiting import until

tokens = fusee.Stream[str]("tokens")
go = fusee.Signal[bool]("go")
CALLS = {
    "tools": [[("price", {"item": "tea"})], [("sold_out", {})]],
    "context": [[("add", {"item": "tea"})], [("add", {"item": "cup"})], [("sign", {})]],
    "parallel": [[(tool, {"item": item}) for tool in ("price", "add") for item in ("tea", "cup")]],
    "approval": [[("refund", {"item": "tea"})]],
    "delegate": [[("advisor", {"input": "tea"})]],
    **{item: [[("price", {"item": item})]] for item in ("tea", "cup", "pot")},
}
"""By prompt, the tools that the model calls in each turn before it answers."""

stops: set[str] = set()
"""The keys of the steps that never return."""
approvals: dict[str, tuple[str, dict]] = {}
"""By workflow ID, the token of a completion and the decision for it."""


class Cart(BaseModel):
    items: list[str] = []
    api_key: str = Field(exclude=True)
    _session: str = PrivateAttr("made-up session")

    def signature(self) -> str:
        return f"{len(self.items)} items, key {len(self.api_key)}, session {len(self._session)}"


class Price(BaseModel):
    item: str
    cents: int = 250


def new_cart():
    return Cart(api_key="made-up key")


async def stop_if_asked(request=None):
    if fusee.current_step().key in stops:
        await asyncio.Event().wait()


client = AsyncOpenAI(
    base_url="http://127.0.0.1:9/v1",
    api_key="dummy",
    timeout=None,  # The default limit of a connect would depend on the speed of the machine.
    http_client=DefaultAsyncHttpxClient(event_hooks={"request": [stop_if_asked]}),
)


def _answer(request):
    """The answer repeats what the model has seen, so it shows a result that went to another run."""
    (prompt,) = request.prompts
    if request.turn < len(CALLS[prompt]):
        return Reply("One moment. ", CALLS[prompt][request.turn])
    # Each framework words a tool's error in its own way, which its releases may change.
    results = request.results[:1] if prompt == "tools" else request.results
    return Reply(f"{request.instructions} {prompt}: {results}")


@contextmanager
def serve_model(first_number=1):
    with ModelServer(_answer, first_number) as server:
        client.base_url = server.url
        yield


async def advance(engine, run, stop=None):
    """Answer the run's waits, until it has ended or only the position `stop` is pending."""
    answered = {stop}

    async def has_arrived():
        info = await run.describe()
        assert not info.held, f"{run.id} is held: {info.held_text}"
        for op in info.pending:
            if op.position in answered:
                continue
            if op.kind == "wait":
                answered.add(op.position)
                await run.signal(go, True)
            elif op.kind == "completion" and run.id in approvals:
                await engine.complete(*approvals.pop(run.id))
        return info.closed_at or [op.position for op in info.pending] == [stop]

    await until(has_arrived, every_s=0.02)


async def outcome(run):
    """Return the run's result, and the text that a reader of `tokens` has at the end."""
    texts = {}
    async for item in run.read(tokens):
        is_restart = isinstance(item, fusee.StreamRestart)
        texts[item.position] = "" if is_restart else texts.get(item.position, "") + item.value
    return [await run.result(), "".join(texts.values())]
