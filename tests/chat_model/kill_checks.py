"""A process is killed while a real model streams its answer, in each agent integration.

`.ci/run chat-model` runs this file. The model samples its words, so no check depends on them.
"""

import fcntl
import json
import os
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.chat_model.servers import WORDS, Proxy, llama_server
from tests.support import children
from tests.support.waiting import wait_until

QUESTIONS = ("What is the capital of France?", "Describe that city.")
PIECES_BEFORE_KILL = 5
CHATS = [
    (framework, api, call)
    for framework in ("pydantic_ai", "openai_agents")
    for api in ("chat", "responses")
    for call in ("plain", "streamed")
]
CHATS += [("langgraph", "chat", "plain"), ("langgraph", "responses", "plain"), ("ai_sdk",)]
OFFLINE = {
    "OPENAI_API_KEY": "dummy",
    "OPENAI_AGENTS_DISABLE_TRACING": "1",
    "PYDANTIC_AI_NO_BANNER": "1",
    "LOGFIRE_SEND_TO_LOGFIRE": "false",
    "LANGSMITH_TRACING": "false",
    "LANGCHAIN_TRACING_V2": "false",
}


@pytest.fixture(scope="module")
def model_port(tmp_path_factory):
    with llama_server(tmp_path_factory.mktemp("llama") / "log") as port:
        yield port


def command_of(chat):
    """Return the command of a chat without its arguments, and its working directory."""
    if chat == ("ai_sdk",):
        program = Path(__file__).with_name("chat.mjs").read_text()
        return ["node", "--input-type=module", "--eval", program], children.ROOT / "typescript"
    return [sys.executable, "-m", "tests.chat_model.chat", *chat], children.ROOT


@contextmanager
def chat_process(chat, url, directory, after):
    """Yield a process of the chat, and a function that returns its lines. Then kill it."""
    command, cwd = command_of(chat)
    command += [url, str(directory / "data"), str(after), *QUESTIONS]
    output = directory / f"after-{after}"

    def lines():
        return [json.loads(line) for line in output.read_text().split("\n")[:-1]]

    host = str(Path(sys.executable).with_name("fusee"))
    env = children.environment(FUSEE_COMMAND=host, OPENAI_BASE_URL=url, **OFFLINE)
    with (
        output.open("w") as file,
        subprocess.Popen(command, cwd=cwd, env=env, stdout=file, process_group=0) as process,
    ):
        try:
            yield process, lines
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def wait_for_lock(directory):
    """Wait until a killed engine has released its directory. Node's host may outlast Node."""
    descriptor = os.open(directory, os.O_RDONLY)
    fcntl.flock(descriptor, fcntl.LOCK_EX)
    os.close(descriptor)


def text_of(entries):
    return "".join(entry.get("text", "") for entry in entries)


@pytest.mark.parametrize("chat", CHATS, ids="-".join)
def test_only_the_killed_request_is_repeated_and_the_stream_is_exact(chat, model_port, tmp_path):
    with Proxy(model_port, stall_in=2, stall_after=PIECES_BEFORE_KILL) as proxy:

        def has_stalled(entries):
            sent = proxy.exchanges
            is_stalled = len(sent) == 2 and len(sent[1].pieces) == PIECES_BEFORE_KILL
            return is_stalled and text_of(entries) == sent[0].text + sent[1].text

        with chat_process(chat, proxy.url, tmp_path, after=0) as (first, lines):
            wait_until(lines, has_stalled, process=first, details=lambda: proxy.exchanges)
        before = lines()
        wait_for_lock(tmp_path / "data")
        with chat_process(chat, proxy.url, tmp_path, before[-1]["offset"]) as (second, lines):
            wait_until(lambda: second.poll() is not None, details=lambda: proxy.exchanges)
        assert (first.returncode, second.returncode) == (-signal.SIGKILL, 0)
        *after, end = lines()

    finished, killed, repeated = proxy.exchanges
    assert finished.body != killed.body == repeated.body
    assert end["answers"] == [finished.text, repeated.text]
    assert [len(answer.split()) for answer in end["answers"]] == [WORDS, WORDS]
    # A reader that resumes at its last offset gets each entry once, and first the restart marker.
    assert before + after == end["stream"]
    assert [entry for entry in end["stream"] if "text" not in entry] == after[:1]
    void = [entry for entry in end["stream"] if entry["offset"] in end["void"]]
    kept = [entry for entry in end["stream"] if entry not in void]
    assert (text_of(void), text_of(kept)) == (killed.text, "".join(end["answers"]))
