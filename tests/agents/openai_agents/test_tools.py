"""Function tools: how they run, what they return, and the state that they change."""

import asyncio
import copy
import threading
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

import pytest
from agents import (
    Agent,
    FunctionTool,
    RunContextWrapper,
    Runner,
    ToolOutputImage,
    ToolOutputText,
    Usage,
    UserError,
    function_tool,
)
from pydantic import BaseModel, Field, PrivateAttr, SecretStr, field_serializer

import fusee
from fusee.integrations.openai_agents import DurabilityError, durable, workflow_tool
from tests.agents.openai_agents.support import (
    AT_ONCE,
    ask,
    assistant,
    call,
    converse,
    results,
    scripted,
)


class Item(BaseModel):
    name: str


class Receipt:
    def __str__(self):
        return "a receipt"


class Client:
    def __init__(self):
        self.sent = []
        self._lock = threading.Lock()
        self._requests = 0


@dataclass
class Cart:
    items: list[Item] = field(default_factory=list)
    total: int = 0
    tags: set[str] = field(default_factory=set)
    counts: dict[str, int] = field(default_factory=dict)
    favourite: Item | None = None
    anything: Any = None
    client: Client = field(default_factory=Client, repr=False)
    token: SecretStr = field(default_factory=lambda: SecretStr("canary"))


class Booking(BaseModel):
    seat: str | None = None
    _notes: list[str] = PrivateAttr(default_factory=list)


def test_plain_tools_run_in_parallel_each_with_its_key():
    both = threading.Barrier(2, timeout=60)

    @function_tool
    def meet() -> str:
        both.wait()
        return fusee.current_step().key

    agent = assistant([call("meet"), call("meet")], "Met.", tools=[meet])

    ask(agent)

    assert results(agent.model) == ["chat/1/2", "chat/1/3"]


@pytest.mark.parametrize(
    ("annotation", "value", "keeps_class"),
    [
        (Item, Item(name="tea"), True),
        (list[Item], [Item(name="tea")], True),
        (datetime, datetime(2026, 1, 1), True),
        (tuple[int, str], (1, "a"), True),
        (Any, {"a": [1, 2.0, None]}, True),
        (None, None, True),
        (float, 1, False),
        (float, float("nan"), False),
        (Any, Item(name="tea"), False),
        (Any, (1, 2), False),
        (Receipt, Receipt(), False),
        (Item, "sold out", True),
        (ToolOutputText, ToolOutputText(text="tea"), True),
        (Any, [ToolOutputText(text="a"), ToolOutputImage(image_url="data:,")], False),
    ],
    ids=lambda value: getattr(value, "__name__", type(value).__name__),
)
def test_the_model_sees_the_same_result_as_without_a_workflow(annotation, value, keeps_class):
    async def get() -> annotation:
        return value

    plain, agent = (assistant(call("get"), "Got.", tools=[function_tool(get)]) for _ in "12")

    async def code():
        output = (await Runner.run(agent, "hi")).new_items[1].output
        return type(output) is type(value) and output == value

    asyncio.run(Runner.run(plain, "hi"))

    assert converse(code).result or not keeps_class
    assert results(agent.model) == results(plain.model)


class Renamed(BaseModel):
    order_id: int = Field(serialization_alias="orderId")


class InCents(BaseModel):
    price: int
    margin: int = Field(0, exclude=True)

    @field_serializer("price")
    def in_cents(self, price) -> int:
        return price * 100


@pytest.mark.parametrize("value", [Renamed(order_id=1), InCents(price=2, margin=1)], ids=repr)
@pytest.mark.parametrize("declared", ["nothing", "output_type", "output_json_schema"])
def test_the_model_sees_the_same_fields_as_without_a_workflow(value, declared):
    async def get() -> type(value):
        return value

    schema = {"type": "object", "properties": {}}
    options = {"output_type": type(value), "output_json_schema": schema}
    given = {name: option for name, option in options.items() if name == declared}
    plain, agent = (
        Agent("Assistant", model=scripted(call("get"), "Got."), tools=[function_tool(get, **given)])
        for _ in "12"
    )

    asyncio.run(Runner.run(plain, "hi"))
    ask(durable(agent))

    assert results(agent.model) == results(plain.model)


@pytest.mark.parametrize("decorate", [fusee.step, lambda function: function])
def test_a_result_that_is_too_large_is_an_error_and_not_text(decorate):
    @function_tool
    @decorate
    async def dump() -> str:
        return "x" * 5 * 2**20

    with pytest.raises(
        DurabilityError, match=r"tool 'dump': it has run, but its result has 5,.*Images and files"
    ):
        ask(assistant(call("dump"), "Sorry.", tools=[dump]), strict=False)


def test_a_request_that_is_too_large_names_the_agent_and_the_tool():
    @function_tool
    async def photo() -> ToolOutputImage:
        return ToolOutputImage(image_url="data:image/png;base64," + "A" * 1_400_000)

    with pytest.raises(fusee.PayloadTooLarge, match=r"agent 'Assistant'.*tool 'photo'.*Images"):
        ask(assistant(*(call("photo") for _ in range(3)), "Seen.", tools=[photo]))


def test_an_answer_that_is_too_large_names_the_agent():
    with pytest.raises(fusee.PayloadTooLarge, match="the model's answer to agent 'Assistant'"):
        ask(assistant("x" * 5 * 2**20), strict=False)


def test_a_context_that_is_too_large_names_the_tool():
    with pytest.raises(DurabilityError, match="the input of tool 'edit', with its context, has"):
        changing(fill, lambda: {"photo": "x" * 5 * 2**20})


def test_a_tool_without_the_decorator_is_a_step():
    async def invoke(context: RunContextWrapper, arguments: str) -> str:
        return fusee.current_step().key

    agent = assistant(call("raw"), "Done.", tools=[FunctionTool("raw", "", {}, invoke)])

    assert ask(agent).steps[1] == "Assistant.tool.raw"
    assert results(agent.model) == ["chat/1/2"]


@pytest.mark.parametrize("source", ["step", "durable", "both"])
def test_a_tool_is_retried_and_its_error_handler_gets_the_last_error(source):
    async def flaky() -> str:
        raise KeyError(fusee.current_step().attempt)

    if source != "durable":
        fusee.step(flaky, retry=AT_ONCE)
    tool = function_tool(flaky, failure_error_function=lambda _, error: repr(error))
    agent = Agent("Assistant", model=scripted(call("flaky"), "Sorry."), tools=[tool])
    default = {"step": None, "durable": AT_ONCE, "both": fusee.Retry(1)}[source]

    chat = ask(durable(agent, tool_retry=default))

    assert results(agent.model) == ["KeyError(3)"]
    assert (chat.journal[1].status, chat.journal[1].attempts) == ("failure", 3)


def test_an_error_without_a_handler_reaches_the_workflow():
    @function_tool(failure_error_function=None)
    def broken() -> str:
        raise KeyError("lost")

    with pytest.raises(UserError, match="Error running tool broken: 'lost'"):
        ask(assistant(call("broken"), tools=[broken]))


def test_a_tool_that_needs_no_approval_this_time_runs():
    async def is_large(context, arguments, call_id):
        return arguments["amount"] > 10

    @function_tool(needs_approval=is_large)
    def pay(amount: int) -> int:
        return amount

    agent = assistant(call("pay", amount=5), "Paid.", tools=[pay])

    assert (ask(agent).result, results(agent.model)) == ("Paid.", ["5"])


def compute() -> int:
    return 1


@pytest.mark.parametrize("option", [{"process": True}, {"pool": "gpu"}])
def test_a_tool_in_another_process_is_refused_with_the_alternative(option):
    tool = function_tool(fusee.step(compute, **option))

    with pytest.raises(DurabilityError, match="call it from a @workflow_tool"):
        ask(assistant(call("compute"), "Sorry.", tools=[tool]))


def test_a_transactional_step_needs_a_workflow_tool(tmp_path):
    sqlalchemy = pytest.importorskip("sqlalchemy")
    from fusee.integrations.sqlalchemy import Database, metadata

    sql = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/shop.db", poolclass=sqlalchemy.NullPool)
    metadata.create_all(sql)

    @Database(sql).step
    def double(session, number: int) -> int:
        return session.scalar(sqlalchemy.text("SELECT 2 * :n"), {"n": number})

    @workflow_tool
    @function_tool
    async def twice(number: int) -> int:
        return await fusee.current_context().step(double, number)

    agent = assistant(call("twice", number=2), "Four.", tools=[twice])
    ask(agent)

    assert results(agent.model) == ["4"]
    with pytest.raises(DurabilityError, match=r"tool 'double'.*ctx\.step"):
        ask(assistant(call("double", number=2), "Sorry.", tools=[function_tool(double)]))


def test_illegal_code_in_a_workflow_tool_does_not_become_text():
    @workflow_tool
    @function_tool
    async def read() -> str:
        return await asyncio.to_thread(str)

    with pytest.raises(DurabilityError, match=r"tool 'read'.*thread"):
        ask(assistant(call("read"), "Sorry.", tools=[read]))


@pytest.mark.parametrize("target", [compute, function_tool(compute)])
def test_a_workflow_tool_must_be_an_async_function_tool(target):
    with pytest.raises(TypeError, match="above @function_tool"):
        workflow_tool(target)


def changing(change, make_context, *, calls=1, show=repr, **options):
    """Let a tool call `change(wrapper, number)`, and return the conversation."""

    @function_tool
    async def edit(wrapper: RunContextWrapper, number: int) -> str:
        change(wrapper, number)
        return "edited"

    agent = assistant([call("edit", number=n) for n in range(calls)], "Done.", tools=[edit])
    durable(agent, **options)

    async def code():
        context = make_context()
        await Runner.run(agent, "hi", context=context)
        return show(context)

    return converse(code)


def fill(wrapper, number):
    cart = wrapper.context
    cart.items.append(Item(name=f"tea {number}"))
    cart.tags.add(f"hot {number}")
    cart.counts[f"tea {number}"] = 1


def test_changes_of_a_dataclass_are_recorded():
    def change(wrapper, number):
        fill(wrapper, number)
        wrapper.context.total += 3
        wrapper.context.favourite = Item(name="tea")
        wrapper.context.client._requests += 1

    change(RunContextWrapper(expected := Cart()), 0)

    chat = changing(change, Cart)

    assert chat.result == repr(expected)
    assert chat.input("Assistant.tool.edit")["context"]["total"] == 0
    assert "canary" not in repr(chat.journal)


def test_a_changed_list_is_still_the_workflows_list():
    def make():
        items = [Item(name="old")]
        return Cart(items, anything=lambda: items)

    chat = changing(lambda w, _: w.context.items.clear(), make, show=lambda c: c.anything())

    assert chat.result == []


def test_changes_of_a_model_are_recorded():
    def change(wrapper, number):
        wrapper.context.seat = "3A"

    chat = changing(change, Booking, show=lambda booking: booking.model_dump(exclude_unset=True))

    assert chat.result == {"seat": "3A"}


def test_changes_of_a_dict_are_recorded():
    def change(wrapper, number):
        wrapper.context["new"] = [wrapper.context.pop("old")]
        wrapper.context["item"].name = "tea"

    chat = changing(change, lambda: {"old": 1, "item": Item(name="")})

    assert chat.result == "{'item': Item(name='tea'), 'new': [1]}"


def test_parallel_tools_add_to_the_same_containers():
    chat = changing(fill, Cart, calls=3, show=lambda c: [len(c.items), len(c.counts), len(c.tags)])

    assert chat.result == [3, 3, 3]


def test_parallel_tools_that_change_one_value_are_refused():
    def change(wrapper, number):
        wrapper.context.total += 1

    with pytest.raises(DurabilityError, match=r"field 'total'.*sequential_tools=True"):
        changing(change, Cart, calls=2)


def test_parallel_tools_that_add_one_key_are_refused():
    def change(wrapper, number):
        wrapper.context["first"] = number

    with pytest.raises(DurabilityError, match="field 'first'"):
        changing(change, dict, calls=2)


def test_an_excluded_field_reaches_the_tool_but_not_the_journal():
    class Account(BaseModel):
        key: str = Field("canary", exclude=True)
        length: int = 0

    def change(wrapper, number):
        wrapper.context.length = len(wrapper.context.key)

    chat = changing(change, Account, show=lambda account: account.length)

    assert chat.result == 6
    assert "canary" not in repr(chat.journal)


def test_a_failed_tool_changes_nothing():
    def change(wrapper, number):
        fill(wrapper, number)
        raise KeyError

    assert changing(change, Cart).result == repr(Cart())


@pytest.mark.parametrize(
    ("make_context", "change", "named"),
    [
        (Cart, lambda w, _: w.context.client.sent.append(1), "field 'client'"),
        (Cart, lambda w, _: setattr(w.context, "client", Client()), "field 'client'"),
        (Cart, lambda w, _: setattr(w.context, "anything", Receipt()), "field 'anything'"),
        (Cart, lambda w, _: setattr(w.context, "extra", Receipt()), "field 'extra'"),
        (Booking, lambda w, _: w.context._notes.append("x"), "field '_notes'"),
        (Client, lambda w, _: w.context.sent.append(1), "changed the context"),
        (Client, lambda w, _: setattr(w.context, "seat", "3A"), "changed the context"),
        (list, lambda w, _: w.context.append(1), "changed the context"),
        (Cart, lambda w, _: setattr(w, "context", copy.copy(w.context)), "which object"),
        (Cart, lambda w, _: setattr(w.usage, "requests", 9), r"usage\.add"),
        (Cart, lambda w, _: w.approve_tool(None), "approval"),
    ],
)
def test_a_change_that_cannot_be_recorded_is_refused(make_context, change, named):
    with pytest.raises(DurabilityError, match=f"tool 'edit'.*{named}"):
        changing(change, make_context)


def test_a_change_of_the_workflows_variables_is_refused():
    model = scripted(call("note"), "Noted.")

    async def code():
        notes = []

        @function_tool
        def note() -> None:
            notes.append("x")

        await Runner.run(durable(Agent("Assistant", model=model, tools=[note])), "hi")
        return notes

    with pytest.raises(DurabilityError, match="the variable 'notes'"):
        converse(code)


def test_a_change_of_the_object_of_a_method_is_refused():
    class Notebook:
        def __init__(self):
            self.notes = []

        def note(self) -> None:
            self.notes.append("x")

    async def code():
        await Runner.run(assistant(call("note"), "Ok.", tools=[function_tool(Notebook().note)]), "")

    with pytest.raises(DurabilityError, match="the object whose method it is"):
        converse(code)


def test_the_usage_that_a_tool_adds_is_recorded():
    @function_tool
    def consult(wrapper: RunContextWrapper) -> int:
        wrapper.usage.add(Usage(requests=1, input_tokens=7, total_tokens=7))
        return wrapper.usage.requests

    agent = assistant(call("consult"), "Done.", tools=[consult])

    async def code():
        usage = (await Runner.run(agent, "hi")).context_wrapper.usage
        return [usage.requests, usage.input_tokens]

    assert converse(code).result == [3, 7]
    assert results(agent.model) == ["2"]
