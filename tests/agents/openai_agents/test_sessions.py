"""Sessions: each access is a step, and a step that is repeated writes nothing twice."""

import asyncio
from contextlib import closing

import pytest
from agents import OpenAIConversationsSession, Runner, SQLiteSession

from fusee.integrations.openai_agents import DurabilityError, durable
from fusee.integrations.openai_agents.session import StepSession
from tests.agents.openai_agents.support import (
    ask,
    assistant,
    client_of,
    converse,
    finished,
    started,
)


def texts(session):
    items = asyncio.run(session.get_items())
    return [i["content"] if i["role"] == "user" else i["content"][0]["text"] for i in items]


@pytest.fixture
def session(tmp_path):
    with closing(SQLiteSession("ada", tmp_path / "chat.db")) as session:
        yield session


@pytest.mark.parametrize("is_streamed", [False, True])
def test_a_session_carries_the_history_and_a_replay_does_not_write_it(is_streamed, session):
    agent = assistant("One.", "Two.")

    async def code():
        for question in ("first", "second"):
            if is_streamed:
                async for _ in Runner.run_streamed(
                    agent, question, session=session
                ).stream_events():
                    pass
            else:
                await Runner.run(agent, question, session=session)

    chat = converse(code)

    assert chat.steps[:3] == ["session.get_items", "session.add_items", "Assistant.model"]
    assert texts(session) == ["first", "One.", "second", "Two."]
    assert len(agent.model.last_call.input) == 3


def test_a_question_that_the_user_repeats_is_stored_twice(session):
    asyncio.run(session.add_items([{"role": "user", "content": "hello?"}]))

    ask(assistant("Yes."), "hello?", session=session)

    assert texts(session) == ["hello?", "hello?", "Yes."]


@pytest.mark.parametrize(("method", "left"), [("add_items", "abcd"), ("pop_item", "ab")])
def test_a_write_whose_outcome_was_lost_is_not_repeated(method, left, session, tmp_path):
    asyncio.run(session.add_items([{"role": "user", "content": text} for text in "abc"]))
    write, written = getattr(session, method), asyncio.Event()

    async def write_and_hang(*args):
        await write(*args)
        if not written.is_set():
            written.set()
            await asyncio.Event().wait()

    async def code():
        arguments = [[{"role": "user", "content": "d"}]] if method == "add_items" else []
        return await getattr(StepSession(session), method)(*arguments)

    async def main():
        async with started(code, tmp_path / "data", drain=0):
            await written.wait()
        async with started(code, tmp_path / "data") as run:
            await finished(run)

    setattr(session, method, write_and_hang)
    asyncio.run(main())

    assert texts(session) == list(left)


def test_a_session_that_takes_the_context_gets_it():
    class ByTenant:
        session_id = "ada"

        async def get_items(self, limit=None, *, wrapper=None):
            tenants.add(wrapper.context)
            return []

        add_items = pop_item = clear_session = get_items

    tenants = set()

    ask(assistant("Hello."), session=ByTenant(), context="acme")

    assert tenants == {"acme"}


def test_a_session_in_memory_is_refused():
    with (
        closing(SQLiteSession("ada")) as session,
        pytest.raises(DurabilityError, match="give it a file"),
    ):
        ask(assistant("Hello."), session=session)


def test_a_session_at_the_provider_is_refused_with_the_alternative():
    session = OpenAIConversationsSession(openai_client=client_of("http://127.0.0.1:9/v1"))

    with pytest.raises(DurabilityError, match="conversation_id="):
        ask(assistant("Hello."), session=session)


def test_a_fork_reports_the_later_items_of_the_original(session):
    agent = durable(assistant("One.", "Other."), strict_context=True)

    async def code():
        await Runner.run(agent, "first", session=session)

    async def main():
        async with started(code) as run:
            request = next(e for e in (await finished(run)).journal if e.name == "Assistant.model")
            await finished(await run.reset(to=request.position, new_id="fork", repeat_effects=True))

    with pytest.raises(DurabilityError, match="later items"):
        asyncio.run(main())
    assert texts(session) == ["first", "One."]
