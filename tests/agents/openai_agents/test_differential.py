"""A generated agent behaves alike with and without a workflow, also across kills.

`AGENT_SEEDS=500` compares more agents than the fixed ones.
"""

import asyncio
import json
import os
import re
from random import Random

import pytest

from fusee.integrations.openai_agents import tools, values
from fusee.integrations.openai_agents.state import ContextState
from tests.agents.kills import MODES, Killer, model_label
from tests.agents.model_server import ModelServer
from tests.agents.openai_agents import generated
from tests.agents.openai_agents.support import converse

pytestmark = pytest.mark.slow
SEEDS = range(int(os.environ.get("AGENT_SEEDS", "20")))
KILLS = 3


def text_of(request):
    """Return a request without the server's counter, and without what `tokens=` must change."""
    body = {k: v for k, v in request.body.items() if k not in ("stream", "stream_options")}
    return re.sub(r"(call|msg)_\d+", r"\1", json.dumps(body, sort_keys=True))


def observe(seed, is_durable):
    calls = []
    with ModelServer(generated.script) as server:
        program = generated.Program(seed, server.url, calls.append, is_durable)
        runs = converse(program.run).result if is_durable else asyncio.run(program.run())
    return {
        "runs": runs,
        "calls": sorted([*calls, *map(model_label, server.requests)]),
        "requests": sorted(map(text_of, server.requests)),
    }


@pytest.mark.parametrize("seed", SEEDS)
def test_requests_calls_output_and_usage_are_those_of_the_plain_agent(seed):
    assert observe(seed, is_durable=True) == observe(seed, is_durable=False)


@pytest.mark.parametrize(
    ("owner", "name", "result"),
    [
        (tools, "add_usage", None),
        (tools, "_attach_changes", None),
        (ContextState, "apply", None),
        (values, "_has_set", True),
    ],
    ids=["usage", "failure", "context", "result"],
)
def test_a_deliberate_bug_is_found(owner, name, result, monkeypatch):
    monkeypatch.setattr(owner, name, lambda *_: result)

    assert any(observe(seed, is_durable=True) != observe(seed, is_durable=False) for seed in SEEDS)


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    return tmp_path_factory.mktemp("kills")


@pytest.fixture(scope="module")
def killer(directory):
    with Killer(generated.__name__, generated.script, directory) as killer:
        yield killer


@pytest.mark.real
@pytest.mark.parametrize("seed", SEEDS[::4])
def test_kills_only_repeat_calls_of_the_plain_agent(seed, killer, directory):
    plain = observe(seed, is_durable=False)
    fatal = set(Random(seed).choices(plain["calls"], k=KILLS))
    (directory / "seed").write_text(str(seed))
    killer.server.requests.clear()

    (runs, _), calls = killer.run(MODES[seed % 3], spared=set(plain["calls"]) - fatal)

    assert runs == plain["runs"]
    assert set(map(text_of, killer.server.requests)) == set(plain["requests"])
    assert set(calls) == set(plain["calls"])
    assert all(calls.count(label) > 1 for label in fatal)
