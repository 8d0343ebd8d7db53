"""Each row of the guide's table of edits is true, and the page's examples deploy as it says.

An edit returns a workflow as it is before or after the deploy. The deploy comes while the run is in
`deployed`.
"""

import asyncio
import re
from dataclasses import dataclass, make_dataclass

import pytest

import fusee
from examples.manual.python import changing_code
from tests.support.aio import in_loop
from tests.support.children import ROOT
from tests.support.waiting import until

pytestmark = pytest.mark.manual

PAGE = (ROOT / "docs/guide/changing-code.md").read_text()
TABLE = dict(re.findall(r"^\| ([A-Z].*?) \| \**(.*?)\** \|", PAGE, re.MULTILINE))
EDITS = []
flow = fusee.workflow(name="flow")


@dataclass(frozen=True)
class Held:
    reason: str


def row(title, outcome, **arguments):
    def register(edit):
        EDITS.append(pytest.param(title, edit, outcome, arguments, id=edit.__name__))

    return register


def body(title, outcome):
    """Register an edit that is written as one function of the context and `is_new`."""

    def register(code):
        def edit(is_new):
            async def run(ctx):
                return await code(ctx, is_new)

            return flow(run)

        edit.__name__ = code.__name__
        row(title, outcome)(edit)

    return register


async def echo(value):
    return value


async def deployed(ctx):
    await ctx.step("arrive", echo, None)
    ctx.set_status_text("waiting")
    await ctx.wait_for("go")


async def around(ctx, operation):
    """Return the results of an operation before the deploy and after it."""
    first = await operation()
    await deployed(ctx)
    return [first, await operation()]


@body("Change a step's body or options", [False, True])
async def step_body(ctx, is_new):
    options = ctx.options(retry=fusee.Retry(3), timeout="1m") if is_new else ctx
    return await around(ctx, lambda: options.step("work", lambda: is_new))


@body("Change the code between operations", 20)
async def code_between(ctx, is_new):
    total = await ctx.step(echo, 2) * (10 if is_new else 1)
    await deployed(ctx)
    return total


@fusee.workflow
async def child(ctx, value):
    return value


@body("Change the input of a step or a child", [[False, False], [True, True]])
async def other_input(ctx, is_new):
    return await around(
        ctx,
        lambda: asyncio.gather(ctx.step(echo, is_new), ctx.child(child, str(ctx.uuid4()), is_new)),
    )


@body("Change the length of a sleep", "still sleeping")
async def sleep_length(ctx, is_new):
    sleep = ctx.sleep("1ms" if is_new else "1d")
    await deployed(ctx)
    await ctx.sleep("10ms")
    return sleep.cancel() and "still sleeping"


@body("Add or remove a read of the time", True)
async def time_reads(ctx, is_new):
    added = ctx.now() if is_new else None
    await ctx.step(echo, 1)
    if not is_new:
        ctx.now()
    await deployed(ctx)
    return added < ctx.now()


@body("Change how many items of a map run at once", [[0, 1, 2, 3]] * 2)
async def map_limit(ctx, is_new):
    return await around(ctx, lambda: ctx.map(echo, range(4), max_parallel=3 if is_new else 1))


@body("Return a result from a step that had none", [None, 7])
async def new_result(ctx, is_new):
    async def old() -> None: ...

    async def new() -> int:
        return 7

    return await around(ctx, lambda: ctx.step("work", new if is_new else old))


@row("Add a field or a parameter with a default", ["tea", 1, "plain"])
def new_field(is_new):
    order = make_dataclass("Order", [("item", str), ("count", int, 1)][: 1 + is_new])

    async def load() -> order:
        return order("tea")

    async def new(ctx, wrapping: str = "plain"):
        loaded = await ctx.step(load)
        await deployed(ctx)
        return [loaded.item, loaded.count, wrapping]

    async def old(ctx):
        return await new(ctx)

    return flow(new if is_new else old)


@body("Rename a step's function or parameters", [1, 1])
async def renamed_function(ctx, is_new):
    async def repeat(number):
        return number

    return await around(ctx, lambda: ctx.step("echo", repeat, 1) if is_new else ctx.step(echo, 1))


@body("Add a handler", "done")
async def new_handlers(ctx, is_new):
    if is_new:
        ctx.on_signal("note")(echo)
        ctx.on_update("change")(echo)
        ctx.on_query("state")(lambda: 1)
    await deployed(ctx)
    return "done"


async def updated(ctx, *, validator_fails=False, handler_fails=False):
    amounts = []

    @ctx.on_update("add")
    def add(amount):
        if handler_fails:
            raise ValueError("too much")
        amounts.append(amount)

    @add.validator
    def check(amount):
        if validator_fails:
            raise fusee.Reject("too much")

    await deployed(ctx)
    return amounts


@body("Add a check to an update's validator", [5])
async def validator_check(ctx, is_new):
    return await updated(ctx, validator_fails=is_new)


@body("Make an update's handler fail where it had succeeded", Held("nondeterminism"))
async def handler_check(ctx, is_new):
    return await updated(ctx, handler_fails=is_new)


@body("Add an operation that no open run has reached", "added")
async def later_step(ctx, is_new):
    await deployed(ctx)
    return is_new and await ctx.step(echo, "added")


def steps_become(names):
    async def code(ctx, is_new):
        for name in names if is_new else "ab":
            await ctx.step(name, echo, 1)
        await deployed(ctx)

    code.__name__ = f"ab_becomes_{names}"
    return code


for names in "acb", "b", "ba":
    body("Add, remove or reorder earlier operations", Held("nondeterminism"))(steps_become(names))
body("Rename a step", Held("nondeterminism"))(steps_become("ac"))


@body("Add or remove an earlier wait for a child's start", Held("nondeterminism"))
async def added_started(ctx, is_new):
    handle = ctx.child(child, "child", 1)
    if is_new:
        await handle.started()
    await handle
    await deployed(ctx)


@body("Give a call the input of another call of that step", Held("moved-input"))
async def moved_input(ctx, is_new):
    for item in sorted(["milk", "tea"], reverse=is_new):
        await ctx.step(echo, item)
    await deployed(ctx)


@row("Remove a version that has open runs", Held("no-code"))
def removed_version(is_new):
    return fusee.workflow(name="flow", version="2" if is_new else "1")(deployed)


@row(
    "Move or rename the class of a recorded error (Python, TypeScript, Java)",
    Held("diagnostic:lost-error-class"),
)
def renamed_error(is_new):
    globals().pop("Declined", None)
    name = "Refused" if is_new else "Declined"
    error = globals()[name] = type(name, (Exception,), {})

    async def charge():
        raise error

    async def run(ctx):
        try:
            await ctx.step(charge)
        except error:
            await deployed(ctx)

    return flow(run)


@row("Rename a workflow's parameter (Python)", Held("decode"), cents=990)
def renamed_parameter(is_new):
    async def old(ctx, cents: int = 0):
        await deployed(ctx)

    async def new(ctx, amount: int = 0):
        await deployed(ctx)

    return flow(new if is_new else old)


@body("Change the number or order of draws from `ctx.rng` (Python)", "differs")
async def further_draw(ctx, is_new):
    drawn = [ctx.rng.random() for _ in range(1 + is_new)][-1]
    recorded = await ctx.step("record", lambda: drawn)
    await deployed(ctx)
    return drawn != recorded and "differs"


@body("Change which of two tasks that make the same call runs first", "differs")
async def task_order(ctx, is_new):
    async def gets_own_name(name):
        return await ctx.step("name", lambda: name) == name

    matches = await asyncio.gather(*map(gets_own_name, "ba" if is_new else "ab"))
    await deployed(ctx)
    return not any(matches) and "differs"


@body(
    "Change the items or the page size of a loop that a run is in", Held("diagnostic:changed-loop")
)
async def page_size(ctx, is_new):
    for page in range(2):
        await ctx.step("send", echo, {"page": page, "size": 4 if is_new else 2})
        if not page:
            await deployed(ctx)


def build(directory, name, *workflows):
    return fusee.Engine.open(directory, workflows=workflows, build=name)


def test_each_row_has_a_test():
    assert {edit.values[0] for edit in EDITS} == set(TABLE)


@pytest.mark.parametrize(("title", "edit", "outcome", "arguments"), EDITS)
@in_loop
async def test_an_edit_has_the_effect_of_its_row(tmp_path, title, edit, outcome, arguments):
    async with build(tmp_path, "old", old := edit(False), child) as engine:
        run = await engine.start(old, "run", **arguments)
        await until(run.describe, lambda info: info.status_text == "waiting")
        if "update" in title:
            await run.update("add", 5)

    async with build(tmp_path, "new", new := edit(True), child) as engine:
        run = engine.get(new, "run")
        await run.signal("go", None)
        info = await until(run.describe, lambda info: info.held or info.status != "running")

        assert (Held(info.held) if info.held else await run.result()) == outcome
    effect = "get other values" if outcome == "differs" else "go on"
    assert TABLE[title] == ("are held" if info.held else effect)


@pytest.mark.parametrize(
    ("old", "new", "is_safe"),
    [
        ("order_1", "patched", True),
        ("order_1", "renamed", True),
        ("patched", "retired", True),
        ("order_1", "retired", False),
    ],
)
@in_loop
async def test_the_deploy_check_judges_the_examples(tmp_path, old, new, is_safe):
    await leave_sleeping(tmp_path, getattr(changing_code, old))
    workflows = [getattr(changing_code, new)]

    try:
        async with fusee.Engine.open(tmp_path, workflows=workflows, build="new", deploy_check=True):
            assert is_safe
    except fusee.DirectoryRefused:
        assert not is_safe


@in_loop
async def test_two_versions_run_side_by_side(tmp_path):
    await leave_sleeping(tmp_path, changing_code.order_1)
    (query,) = re.findall(r'--query "(.*)"', PAGE)

    async with changing_code.open_engine(str(tmp_path)) as engine:
        assert await engine.run(changing_code.order_2, "order-2", "tea") == "shipped tea"
        assert await engine.count(query) == 1


async def leave_sleeping(directory, workflow):
    async with build(directory, "old", workflow) as engine:
        run = await engine.start(workflow, "order-1", "tea")
        await until(run.describe, lambda info: any(op.kind == "sleep" for op in info.pending))
