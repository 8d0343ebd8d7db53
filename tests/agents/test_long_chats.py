"""With `long_chats`, a model request of more than 4 MiB is recorded as a digest, and goes on."""

import asyncio
import re
from contextlib import asynccontextmanager
from datetime import date

import agents
import pydantic_ai
import pytest
from agents.testing import ModelStep, ScriptedModel, assistant_message
from pydantic_ai.models.test import TestModel as FixedModel
from pydantic_ai.usage import RequestUsage

import fusee
from fusee.integrations.long_chats import digest_of
from fusee.integrations.openai_agents import durable
from fusee.record.kinds import Patched
from tests.agents import long_chats, pydantic_ai_worlds
from tests.agents.kills import MODES, Killer
from tests.agents.long_chats import FRAMEWORKS, LONG, PAGE, script, tokens
from tests.agents.model_server import ModelServer, Refusal, Reply
from tests.agents.pydantic_ai_worlds import steps_of
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.waiting import until

ANSWER = f"I got {len(LONG)} characters."
DIGEST = re.compile(r'"request_sha256":"([0-9a-f]{64})"')
in_both = pytest.mark.parametrize("framework", FRAMEWORKS)


@pytest.fixture
def server():
    with ModelServer(script) as server:
        yield server


def workflow_of(ask, *prompts, in_parallel=False):
    """Return a workflow that asks each prompt, and then once more after each signal `more`."""

    async def answer(ask, prompt):
        try:
            return await ask(prompt)
        except fusee.PayloadTooLarge:
            return "refused"

    @fusee.workflow(name="chat")
    async def chat(ctx: fusee.Context) -> None:
        answers = []
        ctx.on_query("answers")(lambda: answers)
        pairs = [one if isinstance(one, tuple) else (ask, one) for one in prompts]
        if in_parallel:
            answers += await asyncio.gather(*(answer(*pair) for pair in pairs))
        else:
            answers += [await answer(*pair) for pair in pairs]
        while True:
            await ctx.wait_for("more")
            answers.append(await answer(ask, LONG))

    return chat


@asynccontextmanager
async def running(chat, log=(), **settings):
    """Start the workflow, or resume its run from a log."""
    async with opened(chat, log=log, **settings) as world:
        yield (
            world,
            world.engine.get(chat, "chat") if log else await world.engine.start(chat, "chat"),
        )


async def answers_of(world, run, count):
    async def ask():
        await world.settle()
        assert world.held(run.id) is None, world.held(run.id).text
        return await run.query("answers")

    return await until(ask, lambda answers: len(answers) >= count, every_s=0.005)


async def digests_of(run):
    requests = [step for step in await steps_of(run) if step.name == "helper.model"]
    return [(found := DIGEST.search(step.input)) and found[1] for step in requests]


async def log_of(chat, count, **settings):
    """Return the log of a run that has got this many answers."""
    async with running(chat, **settings) as (world, run):
        await answers_of(world, run, count)
        await world.settle()
        return list(world.log)


@asynccontextmanager
async def interrupted(server, chat):
    """Yield a run whose first request waits for its answer."""
    reply = Reply("This is lost.", pause_after=0)
    server.faults.append(reply)
    async with running(chat) as (world, run):
        await until(reply.paused.is_set, every_s=0.005)
        yield world, run


def warnings_of(caplog):
    """Return the warnings of a replay that has passed other inputs."""
    return [line for line in caplog.messages if "input" in line]


@in_both
@pytest.mark.parametrize("is_streamed", [False, True])
@in_loop
async def test_a_history_outgrows_the_limit_and_replays(framework, is_streamed, server, caplog):
    ask = framework(server.url, is_streamed=is_streamed, long_chats=True, tokens=tokens)
    chat, expected = workflow_of(ask, "read"), f"I got {3 * len(PAGE) + 4} characters."

    log = await log_of(chat, 1)

    async with running(chat, log) as (world, run):
        assert await answers_of(world, run, 1) == [expected]
        assert [bool(one) for one in await digests_of(run)] == [False, False, False, True]
        await run.terminate()
        assert "".join([item.value async for item in run.read(tokens)]) == expected
    assert len(server.requests) == 4
    assert warnings_of(caplog) == []


@in_both
@in_loop
async def test_without_the_option_the_error_names_it_and_nothing_is_recorded(framework, server):
    ask = framework(server.url)

    async with pydantic_ai_worlds.started(lambda ctx: ask(LONG)) as (world, run):
        with pytest.raises(fusee.WorkflowFailed, match="long_chats=True") as failed:
            await run.result()

        assert isinstance(failed.value.__cause__, fusee.PayloadTooLarge)
        assert not [one for one in world.records(Patched) if "long" in one.patch_id]
    assert server.requests == []


@in_both
@in_loop
async def test_an_older_run_gets_the_text_that_it_may_have_passed_to_a_step(framework, server):
    ask = framework(server.url)
    chat = pydantic_ai_worlds.workflow_of(lambda ctx: ask(LONG))

    async with opened(chat) as world:
        world.core.log.format_level = 7
        with pytest.raises(fusee.WorkflowFailed, match="over the limit") as failed:
            await (await world.engine.start(chat, "chat")).result()

    assert "long_chats" not in str(failed.value)


@in_both
def test_the_option_is_a_boolean(framework, server):
    with pytest.raises(TypeError, match="long_chats='yes': give True or False"):
        framework(server.url, long_chats="yes")


@in_both
@in_loop
async def test_the_input_of_a_tool_is_never_a_digest(framework, server):
    called = []

    async def save(text: str) -> str:
        called.append(text)
        return "saved"

    # The answer fits the limit, but the tool's input is too large with the context beside it.
    half, context = LONG[: 3 * 2**20], {"draft": LONG[: 2**20 + 2**19]}
    server.faults.append(Reply(calls=[("save", {"text": half})]))

    async def with_openai(wrapper: agents.RunContextWrapper, text: str) -> str:
        return await save(text)

    async def converse(ctx):
        if framework is long_chats.with_pydantic_ai:
            model = pydantic_ai_worlds.scripted([("save", {"text": half})])
            agent = pydantic_ai_worlds.durable(model, tools=[save], options={"long_chats": True})
            return await agent.run("go", deps=context)
        tool = agents.function_tool(with_openai, name_override="save")
        model = agents.OpenAIChatCompletionsModel("test", long_chats.client_of(server.url))
        agent = durable(agents.Agent("helper", model=model, tools=[tool]), long_chats=True)
        return await agents.Runner.run(agent, "go", context=context)

    error, steps = await pydantic_ai_worlds.outcome_of(converse)

    assert re.search("save.* over the limit", str(error))
    assert "long_chats" not in str(error)
    assert (called, [step.name for step in steps]) == ([], ["helper.model"])


@in_both
@in_loop
async def test_a_deploy_turns_the_option_on_and_off_under_an_open_run(framework, server, caplog):
    log, expected = (), ["refused", "I got 2 characters."]
    for is_on in (False, True, False, True):
        chat = workflow_of(framework(server.url, long_chats=is_on), LONG, "hi")
        async with running(chat, log) as (world, run):
            assert await answers_of(world, run, len(expected)) == expected

            await run.signal("more")

            expected.append(ANSWER if is_on else "refused")
            assert await answers_of(world, run, len(expected)) == expected
            log = list(world.log)
    assert len(server.requests) == 3
    assert warnings_of(caplog) == []


@in_both
@in_loop
async def test_a_refusal_at_the_end_of_a_journal_replays_without_the_option(framework, server):
    ask = framework(server.url)

    async def converse(ctx):
        refusals = []
        ctx.on_query("answers")(lambda: refusals)
        await ctx.step(long_chats.read, 1)
        try:
            await ask(LONG)
        except fusee.PayloadTooLarge:
            refusals.append("refused")
        await ctx.condition(lambda: False)

    chat = pydantic_ai_worlds.workflow_of(converse)

    async with running(chat, await log_of(chat, 1)) as (world, run):
        assert await answers_of(world, run, 1) == ["refused"]
    assert server.requests == []


@in_both
@pytest.mark.parametrize("options", [(False, True), (True, True), (False, False)])
@in_loop
async def test_a_refusal_does_not_take_the_marker_of_a_fallback(framework, options, server):
    def chat(*options):
        first, fallback = (framework(server.url, long_chats=is_on) for is_on in options)
        return workflow_of(first, LONG, (fallback, LONG))

    log = await log_of(chat(False, True), 2)

    async with running(chat(*options), log) as (world, run):
        assert await answers_of(world, run, 2) == ["refused", ANSWER]
    assert len(server.requests) == 1


@in_both
@pytest.mark.parametrize(
    ("old", "new", "is_on", "sent"),
    [
        ("long", "long", True, "long"),
        ("long", "long", False, "long"),
        ("long", "longer", True, "longer"),
        ("long", "short", True, "short"),
        ("short", "long", True, "short"),
    ],
)
@in_loop
async def test_an_interrupted_request_is_repeated_after_a_deploy(
    framework, old, new, is_on, sent, server
):
    prompts = {"short": "hi", "long": LONG, "longer": f"{LONG}!"}
    chat = workflow_of(framework(server.url, long_chats=True), prompts[old])
    async with interrupted(server, chat) as (world, _):
        log = list(world.log)

    chat = workflow_of(framework(server.url, long_chats=is_on), prompts[new])
    async with running(chat, log) as (world, run):
        assert await answers_of(world, run, 1) == [f"I got {len(prompts[sent])} characters."]
    assert len(server.requests) == 2


@in_both
@in_loop
async def test_changed_instructions_hold_no_run_with_equal_or_parallel_requests(framework, server):
    def chat(instructions):
        ask = framework(server.url, instructions, long_chats=True)
        return workflow_of(ask, LONG, LONG, f"{LONG}!", in_parallel=True)

    log = await log_of(chat("old"), 3)

    for count, instructions in enumerate(("new", "old"), 4):
        async with running(chat(instructions), log) as (world, run):
            await run.signal("more")

            assert (await answers_of(world, run, count))[-1] == ANSWER
            log = list(world.log)


@in_both
@pytest.mark.since_level(6, "a moved input holds the run")
@in_loop
async def test_requests_that_have_changed_places_hold_the_run(framework, server):
    ask = framework(server.url, long_chats=True)
    log = await log_of(workflow_of(ask, LONG, f"{LONG}!"), 2)

    async with running(workflow_of(ask, f"{LONG}!", LONG), log) as (_, run):
        info = await until(run.describe, lambda info: info.held, every_s=0.005)

    assert info.held == "moved-input"


def test_a_digest_ignores_only_the_order_of_keys_and_of_sets():
    today = date(2026, 1, 1)
    first = [{"a": {0, 8}, "b": b"\xff"}, {1: "x", "y": {0, 8}, (2, 3): today}]
    reordered = [{"b": b"\xff", "a": {8, 0}}, {(2, 3): today, "y": {8, 0}, 1: "x"}]
    others = [
        first[:1],
        first[::-1],
        [first[0] | {"b": b""}, first[1]],
        [first[0], {1: "x", "y": 0}],
    ]

    assert digest_of(first) == digest_of(reordered)
    assert digest_of(first[:1]) == digest_of(reordered[:1])
    assert [other for other in others if digest_of(other) == digest_of(first)] == []


@in_both
@in_loop
async def test_a_retry_sends_the_same_request(framework, server):
    server.faults.append(Refusal(503, retry_after="0"))
    ask = framework(server.url, long_chats=True)

    answer, _ = await pydantic_ai_worlds.outcome_of(lambda ctx: ask(LONG))

    assert answer == ANSWER
    assert [one.body == server.requests[0].body for one in server.requests] == [True, True]


@in_loop
async def test_a_model_that_changes_its_input_changes_neither_a_retry_nor_the_history():
    sizes = []

    class Shortening(ScriptedModel):
        async def get_response(self, instructions, input, *args, **kwargs):
            sizes.append(len(input[0]["content"]))
            input[0]["content"] = "short"
            if len(sizes) == 1:
                raise ConnectionError
            return await super().get_response(instructions, input, *args, **kwargs)

    model = Shortening([ModelStep.respond(lambda _: [assistant_message("Done.")])])
    agent = durable(agents.Agent("helper", model=model), long_chats=True)

    async def converse(ctx):
        return len((await agents.Runner.run(agent, LONG)).to_input_list()[0]["content"])

    size, _ = await pydantic_ai_worlds.outcome_of(converse)

    assert [size, *sizes] == [len(LONG)] * 3


@in_loop
async def test_the_tokens_of_a_long_request_can_be_counted():
    class Counting(FixedModel):
        async def count_tokens(self, messages, *args):
            return RequestUsage(input_tokens=len(messages[0].parts[0].content))

    agent = pydantic_ai_worlds.durable(Counting(), options={"long_chats": True})
    limits = pydantic_ai.UsageLimits(input_tokens_limit=9, count_tokens_before_request=True)

    error, steps = await pydantic_ai_worlds.outcome_of(
        lambda ctx: agent.run(LONG, usage_limits=limits)
    )

    assert str(len(LONG)) in str(error)
    assert [step.name for step in steps] == ["helper.model.count_tokens"]


@in_both
@in_loop
async def test_a_cancellation_stops_a_long_request(framework, server):
    chat = workflow_of(framework(server.url, long_chats=True), LONG)

    async with interrupted(server, chat) as (_, run):
        await run.cancel()

        with pytest.raises(fusee.WorkflowCancelled):
            await run.result()
    assert len(server.requests) == 1


@in_both
@in_loop
async def test_a_reset_repeats_only_the_requests_from_its_position_on(framework, server):
    chat = workflow_of(framework(server.url, long_chats=True), LONG, f"{LONG}!")
    async with running(chat) as (world, run):
        expected = await answers_of(world, run, 2)

        again = await run.reset(to=(await steps_of(run))[-1].position, repeat_effects=True)

        assert await answers_of(world, again, 2) == expected
    assert [len(one.prompts[0]) - len(LONG) for one in server.requests] == [0, 1, 1]


@in_both
@pytest.mark.parametrize("key", [None, bytes(range(32))], ids=["plain", "encrypted"])
@in_loop
async def test_an_encrypted_directory_does_not_show_the_digest(framework, key, server, tmp_path):
    ask = framework(server.url, long_chats=True)
    chat = pydantic_ai_worlds.workflow_of(lambda ctx: ask(LONG))

    async with fusee.Engine.open(tmp_path, workflows=[chat], key=key) as engine:
        run = await engine.start(chat, "chat")
        assert await run.result() == ANSWER
        (digest,) = await digests_of(run)

    stored = (path.read_bytes() for path in tmp_path.rglob("*") if path.is_file())
    assert any(digest.encode() in data for data in stored) == (key is None)


@pytest.fixture(scope="module")
def killer(tmp_path_factory):
    with Killer(long_chats.__name__, script, tmp_path_factory.mktemp("kills")) as killer:
        yield killer


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize("mode", MODES)
def test_a_killed_request_is_sent_again_unchanged(mode, killer):
    assert killer.check(mode) == [[ANSWER, ANSWER], ANSWER * 2]
