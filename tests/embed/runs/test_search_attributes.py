"""Search attributes in workflow code: an operation with a position, recorded once."""

from __future__ import annotations

from fusee import Context, SearchKey, workflow
from fusee.record.attributes import Attribute
from fusee.record.group import DESCRIBES, STARTS, decode_group, decode_records
from fusee.record.kinds import Described, Started
from tests.support.aio import in_loop
from tests.support.memory_worlds import Log, opened

customer = SearchKey[str]("Customer")
total = SearchKey[int]("Total")
ANNA = Attribute(1, "anna")


async def nothing(data: str = "") -> None:
    """Some step."""


@workflow
async def shop(ctx: Context) -> None:
    await ctx.step(nothing)
    ctx.set_search(customer.set("anna"), total.unset())
    await ctx.step(nothing)


@workflow(name="shop")
async def another_shop(ctx: Context) -> None:
    await ctx.step(nothing)
    ctx.uuid4()
    await ctx.step(nothing)


def described(log: Log) -> list[Described]:
    """Return what was described, and check that each group that does so says it."""
    found: list[Described] = []
    for group in (decode_group(data) for ticket in log for data in ticket):
        records = [r for r in decode_records(group.records) if isinstance(r, Described)]
        assert bool(group.marks & DESCRIBES) >= bool(records)
        found += records
    return found


@in_loop
async def test_a_change_is_recorded_once_at_its_position_whatever_crashes() -> None:
    async with opened(shop) as world:
        await world.finish(world.engine.run(shop, "a"))
        log = list(world.log)
    assert [(d.position, d.changes) for d in described(log)] == [
        (2, {"Customer": ANNA, "Total": None})
    ]

    for survived in range(len(log)):
        async with opened(shop, log=log[:survived]) as again:
            run = again.engine.options(on_conflict="use_existing", request_id="r")
            await again.finish(run.run(shop, "a") if not survived else run.get(shop, "a").result())
            assert len(described(list(again.log))) == 1


@in_loop
async def test_other_code_at_its_position_holds_the_run() -> None:
    async with opened(shop) as world:
        await world.finish(world.engine.run(shop, "a"))
        log = list(world.log)[:-1]

    async with opened(another_shop, log=log) as again:
        await again.settle()
        info = await again.engine.get(another_shop, "a").describe()
        assert info.held == "nondeterminism"
        assert info.held_text is not None
        first = "the journal recorded set_search() here but the code called uuid4()"
        assert info.held_text.startswith(first)


@in_loop
async def test_a_run_can_be_found_by_what_its_start_says() -> None:
    async with opened(shop) as world:
        engine = world.engine.options(search=[customer.set("anna"), total.set(3)])
        await engine.options(search=[total.unset()]).start(shop, "a")

        first = decode_group(world.log[0][0])
        started = decode_records(first.records)[0]
        assert first.marks == STARTS
        assert isinstance(started, Started)
        assert started.attributes == {"Customer": ANNA}


@in_loop
async def test_the_journal_shows_what_changed() -> None:
    async with opened(shop) as world:
        run = await world.engine.start(shop, "a")
        await world.finish(run.result())

        entry = (await run.journal())[1]
        assert (entry.kind, entry.outcome) == ("set_search", '{"Customer":"anna","Total":null}')


@in_loop
async def test_too_many_attributes_are_an_error_in_the_code_and_change_nothing() -> None:
    seen: list[str] = []

    @workflow
    async def greedy(ctx: Context) -> None:
        for number in range(65):
            try:
                ctx.set_search(SearchKey[int](f"k{number}").set(number))
            except ValueError as error:
                seen.append(str(error))

    async with opened(greedy) as world:
        await world.finish(world.engine.run(greedy, "a"))
        assert len(described(list(world.log))) == 64
    assert len(seen) == 1
