"""An agent in workflow code: its steps, handoffs, nested runs, approvals and refusals."""

import asyncio
import base64
import gc
import json
import time
import weakref
from typing import Any

import agents
import pytest
from agents import (
    Agent,
    GuardrailFunctionOutput,
    RunConfig,
    RunHooks,
    Runner,
    RunState,
    function_tool,
    handoff,
    input_guardrail,
    output_guardrail,
)
from agents.sandbox import SandboxAgent
from agents.testing import ModelStep, ScriptedModel, assistant_message
from pydantic import BaseModel

import fusee
from fusee.integrations.openai_agents import DurabilityError, durable, workflow_tool
from fusee.testing import Faults, Simulator
from tests.agents.openai_agents.support import (
    ask,
    assistant,
    call,
    converse,
    finished,
    results,
    scripted,
    started,
)
from tests.support.memory_worlds import opened
from tests.support.waiting import until

approved = fusee.Signal[bool]("approved")


class Forecast(BaseModel):
    city: str
    degrees: int


@function_tool
def weather(city: str) -> str:
    return f"rain in {city}"


def test_each_request_and_tool_call_is_a_step_with_its_input():
    agent = assistant(call("weather", city="Oslo"), "Rain.", tools=[weather], instructions="Help.")

    chat = ask(agent, "Oslo?")

    assert chat.result == "Rain."
    assert chat.steps == ["Assistant.model", "Assistant.tool.weather", "Assistant.model"]
    request = chat.input("Assistant.model")
    assert (request["instructions"], request["input"][0]["content"]) == ("Help.", "Oslo?")
    assert json.loads(chat.input("Assistant.tool.weather")["arguments"]) == {"city": "Oslo"}
    assert results(agent.model) == ["rain in Oslo"]


@pytest.mark.parametrize("place", ["outside", "in a step"])
def test_a_durable_agent_works_outside_workflow_code(place):
    agent = assistant(call("weather", city="Oslo"), "Rain.", tools=[weather])

    async def answer() -> str:
        return (await Runner.run(agent, "Oslo?")).final_output

    if place == "outside":
        assert asyncio.run(answer()) == "Rain."
    else:
        chat = converse(lambda: fusee.current_context().step("answer", answer))
        assert (chat.result, chat.steps) == ("Rain.", ["answer"])
    assert results(agent.model) == ["rain in Oslo"]


def test_the_output_has_its_type():
    agent = assistant('{"city": "Oslo", "degrees": 3}', output_type=Forecast)

    async def code():
        return repr((await Runner.run(agent, "Oslo?")).final_output)

    assert converse(code).result == "Forecast(city='Oslo', degrees=3)"


@pytest.mark.parametrize("output_type", [Forecast, agents.AgentOutputSchema(Forecast)])
def test_a_tool_without_annotation_can_give_the_typed_output(output_type):
    @function_tool
    def forecast():
        return Forecast(city="Oslo", degrees=3)

    fields = {"output_type": output_type, "tool_use_behavior": "stop_on_first_tool"}
    agent = assistant(call("forecast"), tools=[forecast], **fields)

    async def code():
        return repr((await Runner.run(agent, "Oslo?")).final_output)

    assert converse(code).result == "Forecast(city='Oslo', degrees=3)"


@pytest.mark.parametrize("as_object", [False, True])
def test_agents_hand_off_in_a_cycle_and_keep_their_identity(as_object):
    turns = (call("weather", city="Oslo"), call("transfer_to_assistant"))
    expert = Agent("Expert", model=scripted(*turns), tools=[weather])
    agent = Agent("Assistant", model=scripted(call("transfer_to_expert"), "Rain."))
    agent.handoffs.append(handoff(expert) if as_object else expert)
    expert.handoffs.append(handoff(agent) if as_object else agent)
    durable(agent)

    async def code():
        return (await Runner.run(agent, "Oslo?")).last_agent is agent

    chat = converse(code)

    assert chat.result is True
    assert chat.steps[1:4] == ["Expert.model", "Expert.tool.weather", "Expert.model"]


def test_a_conversation_goes_on_with_the_agent_that_took_over():
    expert = Agent("Expert", model=scripted("Rain.", "Sun."))
    agent = Agent("Assistant", model=scripted(call("transfer_to_expert")), handoffs=[expert])
    tokens = fusee.Stream[str]("tokens")
    durable(agent, tokens=tokens)

    async def code():
        result = await Runner.run(agent, "Oslo?")
        history = [*result.to_input_list(), {"role": "user", "content": "Rome?"}]
        return (await Runner.run(result.last_agent, history)).final_output

    async def main():
        async with started(code) as run:
            return await finished(run), "".join([item.value async for item in run.read(tokens)])

    chat, text = asyncio.run(main())

    assert chat.steps == ["Assistant.model", "Expert.model", "Expert.model"]
    assert (chat.result, text) == ("Sun.", "Rain.Sun.")
    with pytest.raises(DurabilityError, match="'Expert' is not durable"):
        ask(expert)  # Another run does not depend on what this process has run before.


def test_a_history_can_be_an_argument_and_a_result():
    agent = assistant(call("weather", city="Oslo"), "Rain.", tools=[weather])

    async def keep(history: list[Any]) -> list[Any]:
        return history

    async def code():
        history = (await Runner.run(agent, "Oslo?")).to_input_list()
        return await fusee.current_context().step(keep, history) == history

    assert converse(code).result is True


def test_an_agent_that_a_handoff_chooses_at_run_time_is_durable():
    @function_tool
    async def clock() -> float:
        return time.time()

    expert = Agent("Expert", model=scripted(call("clock"), "Late."), tools=[clock])

    async def choose(context, arguments):
        return expert

    chosen = agents.Handoff("choose", "", {}, choose, "Expert")

    chat = ask(assistant(call("choose"), handoffs=[chosen]))

    assert chat.steps == ["Assistant.model", "Expert.model", "Expert.tool.clock", "Expert.model"]


@pytest.mark.parametrize("on_stream", [None, lambda event: None], ids=["run", "streamed"])
def test_an_agent_that_serves_as_a_tool_has_steps_of_its_own(on_stream):
    expert = Agent("Expert", model=scripted(call("weather", city="Oslo"), "Rain."), tools=[weather])
    tool = expert.as_tool("expert", "", on_stream=on_stream)
    agent = assistant(call("expert", input="Oslo?"), "It rains.", tools=[tool])

    chat = ask(agent)

    assert chat.steps[1:-1] == ["Expert.model", "Expert.tool.weather", "Expert.model"]
    assert results(agent.model) == ["Rain."]


def test_the_model_of_a_run_config_serves_nested_agents_too():
    model = scripted(call("expert", input="Oslo?"), "Rain.", "It rains.")
    agent = durable(Agent("Assistant", tools=[Agent("Expert").as_tool("expert", "")]))

    chat = ask(agent, run_config={"model": model})

    assert chat.steps == ["Assistant.model", "Expert.model", "Assistant.model"]
    model.assert_complete()


@pytest.mark.parametrize("verdict", ["fine", "rude"])
def test_guardrails_run_their_agents_in_steps(verdict):
    judge = Agent("Judge", model=scripted(verdict, "fine"))

    async def check(context, agent, text):
        answer = (await Runner.run(judge, text)).final_output
        return GuardrailFunctionOutput(None, tripwire_triggered=answer == "rude")

    guardrails = {"input_guardrails": [input_guardrail(check)]}
    agent = assistant("Hello.", output_guardrails=[output_guardrail(check)], **guardrails)

    async def code():
        try:
            return (await Runner.run(agent, "hi")).final_output
        except agents.InputGuardrailTripwireTriggered:
            return "refused"

    chat = converse(code)

    expected = ("Hello.", 2) if verdict == "fine" else ("refused", 1)
    assert (chat.result, chat.steps.count("Judge.model")) == expected


def test_a_tool_runs_an_agent_within_its_step():
    expert = Agent("Expert", model=scripted(call("weather", city="Oslo"), "Rain."), tools=[weather])

    @function_tool
    async def consult(context: agents.tool_context.ToolContext) -> str:
        return (await Runner.run(expert, "Oslo?", run_config=context.run_config)).final_output

    @input_guardrail
    async def slow(context, agent, text):
        await asyncio.sleep(0.01)
        return GuardrailFunctionOutput(None, tripwire_triggered=False)

    agent = assistant(call("consult"), "It rains.", tools=[consult], input_guardrails=[slow])

    assert ask(agent).steps == ["Assistant.model", "Assistant.tool.consult", "Assistant.model"]
    assert results(agent.model) == ["Rain."]


def test_the_callers_hooks_get_every_event():
    class Hooks(RunHooks):
        def __init__(self):
            self.seen = []

    def noting(name):
        async def note(self, *args):
            self.seen.append(name)

        return note

    for name in ("agent_start", "agent_end", "llm_start", "llm_end", "tool_start", "tool_end"):
        setattr(Hooks, f"on_{name}", noting(name))

    async def seen(agent):
        await Runner.run(agent, "hi", hooks=(hooks := Hooks()))
        return hooks.seen

    one, other = (assistant(call("weather", city="Oslo"), "Rain.", tools=[weather]) for _ in "12")

    assert converse(lambda: seen(one)).result == asyncio.run(seen(other))


def paying_agent(paid):
    @function_tool(needs_approval=True)
    def pay(amount: int) -> str:
        paid.append(amount)
        return "paid"

    return assistant(call("pay", amount=5), "Done.", tools=[pay])


@pytest.mark.parametrize(
    ("decision", "through_json"), [(True, False), (False, False), (True, True)]
)
def test_an_approval_survives_a_restart(decision, through_json, tmp_path):
    paid = []
    agent = paying_agent(paid)

    async def code():
        state = (await Runner.run(agent, "pay")).to_state()
        if through_json:
            state = await RunState.from_json(agent, state.to_json())
        (request,) = state.get_interruptions()
        is_approved = await fusee.current_context().wait_for(approved, timeout="30d")
        (state.approve if is_approved else state.reject)(request)
        return (await Runner.run(agent, state)).final_output

    async def main():
        async with started(code, tmp_path) as run:
            await until(lambda: has_entries(run, 2), every_s=0.002)
        assert paid == []
        async with started(code, tmp_path) as run:
            await run.signal(approved, decision)
            return await finished(run)

    assert asyncio.run(main()).result == "Done."
    assert paid == ([5] if decision else [])


def test_a_run_asks_again_about_a_call_without_a_decision():
    paid = []
    agent = paying_agent(paid)
    agent.model = scripted([call("pay", amount=1), call("pay", amount=2)], "Done.")

    async def code():
        result, waiting = await Runner.run(agent, "pay"), []
        while result.interruptions:
            waiting.append(len(result.interruptions))
            state = result.to_state()
            state.approve(result.interruptions[0])
            result = await Runner.run(agent, state)
        return [*waiting, result.final_output]

    assert (converse(code).result, paid) == ([2, 1, "Done."], [1, 2])


async def has_entries(run, count):
    return len(await run.journal()) >= count


def test_a_tool_of_a_nested_agent_gets_its_approval():
    paid = []
    cashier = paying_agent(paid).as_tool("cashier", "")
    agent = assistant(call("cashier", input="pay"), "Paid.", tools=[cashier])

    async def code():
        state = (await Runner.run(agent, "pay")).to_state()
        await asyncio.sleep(0.001)
        state.approve(*state.get_interruptions())
        return (await Runner.run(agent, state)).final_output

    assert converse(code).result == "Paid."
    assert paid == [5]


@workflow_tool
@function_tool
async def ask_manager() -> str:
    return "yes" if await fusee.current_context().wait_for(approved, timeout="30d") else "no"


@pytest.mark.parametrize("is_streamed", [False, True])
def test_a_run_that_waits_in_a_tool_is_parked(is_streamed, caplog):
    agent = assistant(call("ask_manager"), "Approved.", tools=[ask_manager])

    in_memory = []

    class Input(list):
        """A list that a weak reference can follow."""

    async def code(question):
        if not is_streamed:
            return (await Runner.run(agent, question)).final_output
        result = Runner.run_streamed(agent, question)
        async for _ in result.stream_events():
            pass
        return result.final_output

    @fusee.workflow
    async def chat(ctx: fusee.Context) -> str:
        question = Input([{"role": "user", "content": "hi"}])
        in_memory.append(weakref.ref(question))
        return await code(question)

    async def main():
        async with opened(chat) as world:
            run = await world.engine.start(chat, "chat")
            await until(lambda: has_entries(run, 2), every_s=0.002)
            await world.settle()
            world.scheduler.parking.park(world.run_of("chat"))
            world.advance(29 * 86_400)
            gc.collect()
            assert in_memory[0]() is None
            await run.signal(approved, True)
            return await run.result()

    assert asyncio.run(main()) == "Approved."
    assert results(agent.model) == ["yes"]
    assert [record.message for record in caplog.records if record.levelname != "INFO"] == []


def test_a_cancellation_stops_the_running_tool():
    events = []

    @function_tool
    async def work() -> str:
        events.append("began")
        try:
            await asyncio.Event().wait()
        finally:
            events.append("stopped")

    agent = assistant(call("work"), "never", tools=[work])

    async def began():
        return events

    async def main():
        async with started(lambda: Runner.run(agent, "hi")) as run:
            await until(began, every_s=0.002)
            await run.cancel()
            with pytest.raises(fusee.WorkflowCancelled):
                await run.result()

    asyncio.run(main())

    assert (events, agent.model.remaining_steps) == (["began", "stopped"], 1)


def test_a_streamed_run_can_cancel_itself():
    agent = assistant(call("ask_manager"), "never", tools=[ask_manager])

    async def code():
        result = Runner.run_streamed(agent, "hi")
        async for event in result.stream_events():
            if event.type == "run_item_stream_event":
                await asyncio.sleep(0.001)
                result.cancel()
        return result.final_output

    assert (converse(code).result, agent.model.remaining_steps) == (None, 1)


@function_tool(timeout=0.01)
async def hang() -> str:
    await asyncio.Event().wait()


def test_the_sdks_time_limit_of_a_tool_stops_its_step():
    agent = assistant(call("hang"), "Too slow.", tools=[hang])

    assert ask(agent).result == "Too slow."
    assert "timed out" in results(agent.model)[0]


def test_a_tool_that_fails_the_run_stops_the_parallel_ones():
    @function_tool(failure_error_function=None)
    async def broken() -> str:
        raise KeyError("lost")

    @function_tool
    async def endless() -> str:
        await asyncio.Event().wait()

    agent = assistant([call("endless"), call("broken")], tools=[endless, broken])

    async def code():
        try:
            await Runner.run(agent, "hi")
        except agents.UserError as error:
            return str(error)

    assert converse(code).result == "Error running tool broken: 'lost'"


def test_a_conversation_survives_the_simulators_crashes():
    def respond(request):
        done = sum(item.get("type") == "function_call_output" for item in request.input)
        cities = [call("async_weather", city=f"city {done + n}") for n in range(2)]
        return cities if done < 6 else [assistant_message(request.input[-1]["output"])]

    @function_tool
    async def async_weather(city: str) -> str:
        return f"rain in {city}"

    model = ScriptedModel([ModelStep.respond(respond)] * 100)
    agent = durable(Agent("Assistant", model=model, tools=[async_weather]))

    @fusee.workflow
    async def chat(ctx: fusee.Context) -> str:
        return (await Runner.run(agent, "hi")).final_output

    async def scenario(sim):
        return await sim.engine.run(chat, "chat")

    for seed in range(3):
        simulator = Simulator([chat], seed=seed, faults=Faults(crash=0.2, evict=0.3))

        assert simulator.run(scenario) == "rain in city 5"


def test_a_reset_goes_back_to_a_turn():
    turns = (call("weather", city="Oslo"), call("weather", city="Rom"), "No idea.")
    agent = assistant(*turns, call("weather", city="Rome"), "Rain.", tools=[weather])

    async def code():
        return (await Runner.run(agent, "hi")).final_output

    async def main():
        async with started(code) as run:
            assert await run.result() == "No idea."
            return await finished(await run.reset(to=3, repeat_effects=True))

    assert asyncio.run(main()).result == "Rain."
    assert results(agent.model) == ["rain in Oslo", "rain in Rome"]


def test_the_journal_grows_in_proportion_to_the_conversation():
    @function_tool
    async def page(number: int) -> str:
        return f"page {number:02} " * 100

    async def journal_bytes(turns):
        agent = assistant(*(call("page", number=n) for n in range(turns)), "Read.", tools=[page])

        async def code():
            await Runner.run(agent, "hi", max_turns=None)

        async with started(code) as run:
            await run.result()
            return (await run.describe()).journal_bytes

    assert 0 < asyncio.run(journal_bytes(40)) < 2.1 * asyncio.run(journal_bytes(20))


def test_the_conversation_is_encrypted(tmp_path):
    agent = assistant(call("weather", city="Canaryton"), "Canary answer", tools=[weather])

    async def code():
        return (await Runner.run(agent, "Canary question")).final_output

    converse(code, path=tmp_path, key=base64.b64encode(bytes(range(32))).decode())

    stored = b"".join(path.read_bytes() for path in tmp_path.rglob("*") if path.is_file())
    assert b"chat" in stored
    assert b"Canary" not in stored


@pytest.mark.parametrize("start", [Runner.run, Runner.run_streamed])
def test_an_agent_that_is_not_durable_is_refused_before_its_first_request(start):
    agent = Agent("Plain", model=scripted("Hello."))

    with pytest.raises(DurabilityError, match=r"agent 'Plain' is not durable.*durable\(\)"):
        converse(lambda: start(agent, "hi"))

    assert agent.model.calls == ()


def test_run_sync_is_refused():
    with pytest.raises(DurabilityError, match=r"await Runner\.run"):
        converse(lambda: Runner.run_sync(assistant("Hello."), "hi"))


@pytest.mark.parametrize(
    "tool",
    [
        agents.LocalShellTool(executor=str),
        agents.ShellTool(executor=str),
        agents.ApplyPatchTool(editor=object()),
        agents.CustomTool("custom", "", str),
    ],
    ids=lambda tool: type(tool).__name__,
)
def test_an_unsupported_tool_is_refused_however_deep_it_is(tool):
    expert = Agent("Expert", handoffs=[handoff(Agent("Operator", tools=[tool]))])

    with pytest.raises(DurabilityError, match=f"a {type(tool).__name__} cannot be used"):
        assistant(tools=[expert.as_tool("expert", "")])


def test_a_sandbox_agent_is_refused():
    with pytest.raises(DurabilityError, match="sandbox of agent 'Coder'"):
        durable(SandboxAgent("Coder"))


def test_a_hosted_tool_is_part_of_the_request():
    agent = assistant("Found.", tools=[agents.WebSearchTool()])

    assert ask(agent).steps == ["Assistant.model"]


def test_illegal_workflow_code_in_a_nested_run_does_not_become_text():
    async def instructions(context, agent):
        return await asyncio.to_thread(str)

    expert = Agent("Expert", model=scripted("Rain."), instructions=instructions)
    agent = assistant(call("expert", input="hi"), "Sorry.", tools=[expert.as_tool("expert", "")])

    with pytest.raises(DurabilityError, match=r"agent 'Expert'.*thread"):
        ask(agent)


def test_a_model_that_a_hook_replaces_is_refused():
    class Switch(agents.AgentHooks):
        async def on_start(self, context, agent):
            agent.model = scripted("Other.")

    with pytest.raises(DurabilityError, match="changed during its run"):
        ask(assistant("Hello.", hooks=Switch()))


@pytest.mark.parametrize(
    "options",
    [
        {"tokens": "tokens"},
        {"retry": 3},
        {"limit": 5},
        {"tool_timeout": "soon"},
        {"sequential_tools": "soon"},
    ],
)
def test_a_bad_option_is_refused_at_once(options):
    with pytest.raises((TypeError, ValueError), match=r"tokens|retry|limit|soon"):
        durable(Agent("Assistant"), **options)


def test_the_callers_run_config_is_not_changed():
    config = RunConfig()
    provider = config.model_provider

    ask(assistant("Hello."), run_config=config)

    assert (config.model, config.model_settings, config.model_provider) == (None, None, provider)
