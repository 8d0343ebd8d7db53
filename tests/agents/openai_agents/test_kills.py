"""A conversation is killed in each of its calls, in every mode."""

import socket
import subprocess
import sys
from contextlib import contextmanager

import pytest

from tests.agents.kills import MODES, Killer
from tests.agents.openai_agents import shop
from tests.support import children

pytestmark = [pytest.mark.real, pytest.mark.slow]


@contextmanager
def mcp_server(directory):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        module, descriptor = "tests.agents.openai_agents.mcp_server", listener.fileno()
        with subprocess.Popen(
            [sys.executable, "-m", module, str(descriptor), directory],
            env=children.environment(),
            pass_fds=[descriptor],
        ) as process:
            try:
                yield f"http://127.0.0.1:{listener.getsockname()[1]}/mcp"
            finally:
                process.kill()


@pytest.fixture(scope="module")
def killer(tmp_path_factory):
    directory = tmp_path_factory.mktemp("kills")
    with (
        mcp_server(directory) as url,
        Killer(shop.__name__, shop.script, directory, **{shop.MCP_VARIABLE: url}) as killer,
    ):
        yield killer


@pytest.mark.parametrize("mode", MODES)
def test_only_the_interrupted_call_is_repeated(mode, killer):
    result, text = killer.check(mode, parallel={"add tea", "add cup"})

    assert (result["output"], result["cart"]) == ("Receipt(paid=2)", ["cup", "tea"])
    assert result["history"].count("paid=2") == 1
    assert text == 'One moment. {"paid": 2}'
