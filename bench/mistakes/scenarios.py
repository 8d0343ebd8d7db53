"""The scenarios: small programs whose process is killed while their run waits in `pause`.

Each program is written for Fusee. On the other engines, `ctx` is an adapter with the same methods.
The step `send(text)` notes its text as an effect and returns it in capitals; `notify(text)` only
notes it. A deploy replaces parts of the program's text before the second process starts.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True)
class Scenario:
    """A program, and what a run of it must do."""

    title: str
    body: str
    """The statements of the workflow."""
    is_right: Callable[[Any, list[str]], bool]
    """Judges the result and the effects of a run that has completed."""
    definitions: str = ""
    deploy: dict[str, str] = field(default_factory=dict)
    """The new text for each part of the program that the deploy changes."""
    is_harmless: bool = False
    """The program and its deploy are correct, so no setting of Fusee may stop the run."""

    @property
    def has_query(self) -> bool:
        return "on_query" in self.body


LETTERS = "abcdefgh"


def _share_a_value(_: Any, effects: list[str]) -> bool:
    return len(effects) == 2 and len({effect.partition(" ")[2] for effect in effects}) == 1


def _loop(items: str, pause_at: int, text: str = "item") -> str:
    return f"""
    for index, item in enumerate({items}):
        if index == {pause_at}:
            await pause(ctx)
        await ctx.step(send, {text})
    """


def _two_uses(value: str, first: str, second: str) -> str:
    return f"""
    value = {value}
    await ctx.step(send, f"{first} {{value}}")
    await pause(ctx)
    await ctx.step(send, f"{second} {{value}}")
    """


MISTAKES = {
    "set": Scenario(
        "a loop over a set",
        _loop(f"set({LETTERS!r})", 4),
        lambda _, effects: sorted(effects) == [*LETTERS],
    ),
    "set_with_index": Scenario(
        "a loop over a set, whose inputs have a counter",
        _loop(f"set({LETTERS!r})", 4, "item + str(index)"),
        lambda _, effects: sorted(effect[0] for effect in effects) == [*LETTERS],
    ),
    "clock": Scenario(
        "`datetime.now()` names a folder for two steps",
        _two_uses("datetime.now().isoformat()", "write", "read"),
        _share_a_value,
    ),
    "uuid": Scenario(
        "`uuid4()` is the payment reference of two steps",
        _two_uses("uuid.uuid4()", "authorize", "capture"),
        _share_a_value,
    ),
    "random": Scenario(
        "a random code is sent, and used again later",
        """
    code = str(random.getrandbits(64))
    await ctx.step(send, code)
    await pause(ctx)
    return code
    """,
        lambda result, effects: effects == [result],
    ),
    "environment": Scenario(
        "an environment variable chooses a step",
        """
    if os.environ.get("LIFE") == "1":
        await ctx.step(notify, "audit")
    await ctx.step(send, "order")
    await pause(ctx)
    """,
        lambda _, effects: effects == ["audit", "order"],
    ),
    "file": Scenario(
        "workflow code writes to a file",
        """
    with open("effects", "a") as outbox:
        print("receipt", file=outbox)
    await pause(ctx)
    """,
        lambda _, effects: effects == ["receipt"],
    ),
    "direct_call": Scenario(
        "workflow code calls a step's function directly",
        """
    await send("payment")
    await pause(ctx)
    """,
        lambda _, effects: effects == ["payment"],
    ),
    "global": Scenario(
        "a step fills a global that the workflow reads",
        """
    await ctx.step(fetch_rates)
    await pause(ctx)
    return RATES.get("vat")
    """,
        lambda result, _: result == 19,
        """
    RATES = {}
    @step
    async def fetch_rates() -> None:
        RATES.update(vat=19)
    """,
    ),
    "closure": Scenario(
        "a step changes a variable of the workflow",
        """
    settled = []
    async def settle() -> None:
        settled.append("invoice")
    await ctx.step(settle)
    await pause(ctx)
    return settled
    """,
        lambda result, _: result == ["invoice"],
    ),
    "argument": Scenario(
        "a step changes its argument",
        """
    basket = ["tea"]
    await ctx.step(add_gift, basket)
    await ctx.step(send, "+".join(basket))
    await pause(ctx)
    return "+".join(basket)
    """,
        lambda result, effects: effects == [result],
        """
    @step
    async def add_gift(basket: list[str]) -> None:
        basket.append("gift")
    """,
        is_harmless=True,
    ),
    "query": Scenario(
        "a query takes an item from a list",
        """
    tickets = ["first", "second"]
    def next_ticket() -> str:
        return tickets.pop(0)
    ctx.on_query("next")(next_ticket)
    await pause(ctx)
    return tickets
    """,
        lambda result, _: result == ["second"],
    ),
}

_WAIT = """
    @step
    async def take_time(seconds: float) -> None:
        await asyncio.sleep(seconds)
    """

CORRECT_PROGRAMS = {
    "gather": Scenario(
        "`gather` runs branches of two steps each",
        """
    async def branch(text, seconds):
        await ctx.step(take_time, seconds)
        return await ctx.step(send, text)
    answers = await asyncio.gather(branch("x", 2.0), branch("y", 1.0), branch("z", 0.0))
    await pause(ctx)
    return "".join(answers)
    """,
        lambda result, effects: (result, sorted(effects)) == ("XYZ", [*"xyz"]),
        _WAIT,
        is_harmless=True,
    ),
    "race": Scenario(
        "`asyncio.wait` takes the first of two steps",
        """
    slow, quick = (asyncio.ensure_future(ctx.step(take_time, s)) for s in (6.0, 0.0))
    finished, _ = await asyncio.wait([slow, quick], return_when=asyncio.FIRST_COMPLETED)
    first = "slow" if slow in finished else "quick"
    await asyncio.gather(slow, quick)
    await ctx.step(send, first)
    await pause(ctx)
    return first
    """,
        lambda result, effects: effects == [result],
        _WAIT,
        is_harmless=True,
    ),
}

_ORDER = """
    answer = await ctx.step(send, "order")
    await pause(ctx)
    return answer
    """
_AUDIT = """
    await ctx.step(notify, "audit")"""


def _quote(result: str) -> str:
    return f"""
    quote = await ctx.step(get_quote)
    await pause(ctx)
    return {result}
    """


DEPLOYS = {
    "swapped": Scenario(
        "a deploy swaps two calls of one step",
        """
    answers = {}
    answers["x"] = await ctx.step(send, "x"); answers["y"] = await ctx.step(send, "y")
    await pause(ctx)
    return answers
    """,
        lambda result, _: result == {"x": "X", "y": "Y"},
        deploy={
            '["x"] = await ctx.step(send, "x");': '["y"] = await ctx.step(send, "y");',
            '["y"] = await ctx.step(send, "y")\n': '["x"] = await ctx.step(send, "x")\n',
        },
    ),
    "reordered": Scenario(
        "a deploy reorders a list during its loop",
        _loop("REGIONS", 1),
        lambda _, effects: sorted(effects) == ["north", "south"],
        'REGIONS = ["north", "south"]',
        {'"north", "south"': '"south", "north"'},
    ),
    "reordered_later": Scenario(
        "a deploy reorders a list after its loop, whose steps return nothing",
        """
    for channel in CHANNELS:
        await ctx.step(notify, channel)
    await pause(ctx)
    """,
        lambda _, effects: sorted(effects) == ["email", "push"],
        'CHANNELS = ["push", "email"]',
        {'"push", "email"': '"email", "push"'},
        is_harmless=True,
    ),
    "removed_step": Scenario(
        "a deploy removes a step",
        _AUDIT + _ORDER,
        lambda result, effects: (result, effects) == ("ORDER", ["audit", "order"]),
        deploy={_AUDIT: ""},
    ),
    "inserted_step": Scenario(
        "a deploy inserts a step",
        _ORDER,
        lambda result, effects: (result, effects.count("order")) == ("ORDER", 1),
        deploy={_ORDER: _AUDIT + _ORDER},
    ),
    "renamed_step": Scenario(
        "a deploy renames a step's function",
        """
    cents = await ctx.step(collect)
    await pause(ctx)
    return cents
    """,
        lambda result, effects: (result, effects) == (990, ["payment"]),
        """
    @step
    async def collect() -> int:
        note("payment")
        return 990
    """,
        {"collect": "collect_payment"},
    ),
    "constant": Scenario(
        "a deploy changes a constant in the input of a finished step",
        """
    await ctx.step(send, GREETING)
    await pause(ctx)
    """,
        lambda _, effects: effects == ["Hi"],
        'GREETING = "Hi"',
        {'"Hi"': '"Good morning"'},
        is_harmless=True,
    ),
    "batch_size": Scenario(
        "a deploy changes a batch size during its loop",
        _loop("range(0, 8, SIZE)", 1, f"{LETTERS!r}[item : item + SIZE]"),
        lambda _, effects: "".join(effects) == LETTERS,
        "SIZE = 2",
        {"SIZE = 2": "SIZE = 4"},
    ),
    "enum": Scenario(
        "a deploy inserts a member into an enum that is numbered by `auto()`",
        """
    decision = await ctx.step(decide)
    await pause(ctx)
    return decision.name
    """,
        lambda result, _: result == "DENIED",
        """
    class Decision(enum.IntEnum):
        GRANTED = enum.auto()
        DENIED = enum.auto()
    @step
    async def decide() -> Decision:
        return Decision.DENIED
    """,
        {"GRANTED = ": "OPEN = enum.auto(); GRANTED = "},
    ),
    "renamed_field": Scenario(
        "a deploy renames a field that has a default",
        _quote("quote.discount"),
        lambda result, _: result == 50,
        """
    @dataclass
    class Quote:
        cents: int
        discount: int = 0
    @step
    async def get_quote() -> Quote:
        return Quote(990, 50)
    """,
        {"discount": "reduction"},
    ),
    "added_field": Scenario(
        "a deploy adds a field with a default to a pydantic model",
        _quote("quote.cents"),
        lambda result, _: result == "USD",
        """
    class Quote(pydantic.BaseModel):
        cents: int
    @step
    async def get_quote() -> Quote:
        return Quote(cents=990)
    """,
        {"cents: int": 'cents: int; currency: str = "USD"', "quote.cents": "quote.currency"},
        is_harmless=True,
    ),
    "typo": Scenario(
        "a deploy has a typo in workflow code",
        """
    answer = (await ctx.step(send, "order")).lower()
    await pause(ctx)
    return answer
    """,
        lambda result, _: result == "order",
        deploy={".lower()": ".lowr()"},
    ),
}

SCENARIOS = MISTAKES | CORRECT_PROGRAMS | DEPLOYS
