"""The real `openai` client understands the scripted server."""

import pytest

from tests.agents.model_server import ModelServer, Refusal, Reply, turns

openai = pytest.importorskip("openai")

SCRIPT = turns(Reply(calls=[("add", {"a": 1}), ("add", {"a": 2})]), Reply("It is three."))
QUESTION = [{"role": "user", "content": "sum?"}]


@pytest.fixture
def server():
    with ModelServer(SCRIPT) as server:
        yield server


@pytest.fixture
def client(server):
    with openai.OpenAI(base_url=server.url, api_key="dummy", max_retries=0) as client:
        yield client


def test_a_chat_conversation_calls_tools_and_streams(server, client):
    message = client.chat.completions.create(model="m", messages=QUESTION).choices[0].message
    results = [{"role": "tool", "tool_call_id": c.id, "content": "1"} for c in message.tool_calls]
    messages = [*QUESTION, message, *results]
    chunks = list(client.chat.completions.create(model="m", messages=messages, stream=True))

    words = [c.choices[0].delta.content for c in chunks if c.choices]
    assert list(filter(None, words)) == ["It ", "is ", "three."]
    assert [(r.turn, r.results) for r in server.requests] == [(0, []), (1, ["1", "1"])]


def test_a_responses_conversation_calls_tools_and_streams(server, client):
    calls = client.responses.create(model="m", input="sum?").output
    results = [{"type": "function_call_output", "call_id": c.call_id, "output": "1"} for c in calls]
    with client.responses.stream(model="m", input=[*QUESTION, *calls, *results]) as stream:
        text = stream.get_final_response().output_text

    assert text == "It is three."
    assert [(r.turn, r.results) for r in server.requests] == [(0, []), (1, ["1", "1"])]


def test_a_refusal_carries_retry_after(server, client):
    server.faults.append(Refusal(retry_after="7"))

    with pytest.raises(openai.RateLimitError) as raised:
        client.responses.create(model="m", input="sum?")

    assert raised.value.response.headers["retry-after"] == "7"


def test_a_stream_breaks_off_after_some_words(server, client):
    server.faults.append(Reply("one two three", break_after=2))
    words = []

    with pytest.raises(Exception, match=r"incomplete chunked read|Connection error"):  # noqa: PT012
        for event in client.responses.create(model="m", input="sum?", stream=True):
            words.append(getattr(event, "delta", ""))

    assert "".join(words) == "one two "
