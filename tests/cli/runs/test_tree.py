"""A run is shown with the runs that it is linked with, each once."""

from __future__ import annotations

import json

import pytest

from fusee import Context, RunNotFound, Signal, workflow
from fusee.base.durations import instant
from fusee.cli.runs.tree import drawn
from fusee.engine.reports.describe import RunInfo, RunStatus
from fusee.engine.reports.tree import RunTree, grow
from tests.embed.children.flows import awaiter, waiter
from tests.support.fakes.owners import live

go = Signal[str]("go")


@workflow
async def trip(ctx: Context, left: int) -> None:
    await ctx.external("hotel").signal(go, "book")
    if left:
        return ctx.continue_as_new(left - 1)
    await ctx.wait_for(go)
    return None


@workflow
async def hotel(ctx: Context) -> None:
    word = await ctx.wait_for(go)
    await ctx.external("trip").signal(Signal[str]("booked"), word)
    await ctx.wait_for("paid")


@pytest.fixture
def trip_dir(tmp_path):
    """A trip in three runs, and the hotel that it has told and that has answered."""
    directory = tmp_path / "data"
    with live(directory, [trip, hotel]) as owner:
        owner.start(hotel, "hotel")
        owner.until_waiting("hotel", 1)
        owner.start(trip, "trip", 2)
        owner.until_waiting("hotel", 3)
        owner.until_waiting("trip", 2)
    return directory


LINES = [
    "trip/3  trip@1  running  waits for wait 'go' (position 2)",
    "├─ signalled  hotel/1  hotel@1  running  waits for wait 'paid' (position 3)",
    "│  └─ signalled  trip/3  see above",
    "├─ continues  trip/2  trip@1  continued",
    "│  └─ signalled  hotel/1  see above",
    "└─ continues  trip/1  trip@1  continued",
    "   └─ signalled  hotel/1  see above",
]


def test_an_owner_and_the_files_draw_the_same_tree(fusee, trip_dir):
    assert fusee("runs", "tree", "trip", "--dir", trip_dir).stdout.splitlines() == LINES
    with live(trip_dir, [trip, hotel]):
        assert fusee("runs", "tree", "trip", "--dir", trip_dir).stdout.splitlines() == LINES


def test_a_run_is_named_as_it_is_printed(fusee, trip_dir):
    for name in (["trip/2"], ["trip", "--run", "2"]):
        found = fusee("runs", "tree", *name, "--dir", trip_dir, "-o", "json")
        branches = json.loads(found.stdout)["branches"]

        links = [(b["depth"], b["link"], b["id"], b["ordinal"]) for b in branches]
        assert links == [
            (0, "", "trip", 2),
            (1, "signalled", "hotel", 1),
            (2, "signalled", "trip", 3),
            (3, "signalled", "hotel", 1),
            (1, "continued by", "trip", 3),
            (1, "continues", "trip", 1),
            (2, "signalled", "hotel", 1),
        ]


def test_what_is_not_there_is_not_found(fusee, trip_dir):
    for name in ("nobody", "nobody/1", "trip/4"):
        assert fusee("runs", "tree", name, "--dir", trip_dir).exit_code == 9


def described(number: int) -> RunInfo:
    """One of many runs that signal the next two."""
    to = [f"{number + 1}", f"{number + 2}"]
    return RunInfo(f"{number}", 1, "w", "1", RunStatus.RUNNING, instant(0), signalled=to)


@pytest.mark.parametrize("runs_max", [1, 2, 50])
def test_a_tree_has_a_bound(runs_max):
    growing = grow(described(0), runs_max)
    found: RunTree | None = None
    try:
        wanted = next(growing)
        while True:
            wanted = growing.send(described(int(wanted[0])))
    except StopIteration as grown:
        found = grown.value

    assert found is not None
    assert (len(found.branches), found.is_cut) == (runs_max, True)


def test_a_run_that_signals_itself_is_not_followed_for_ever():
    root = RunInfo("a", 1, "w", "1", RunStatus.RUNNING, instant(0), signalled=["a", "gone"])
    growing = grow(root)
    assert next(growing) == ("a", None)
    assert growing.send(root) == ("gone", None)
    with pytest.raises(StopIteration) as grown:
        growing.send(None)

    said = [(b.id, b.is_above, b.run is None) for b in grown.value.value.branches]
    assert said == [("a", False, False), ("a", True, True), ("gone", False, True)]


def test_lines_lead_to_what_follows_under_the_same_run():
    assert drawn([0, 1, 2, 2, 1, 2, 3]) == [
        "",
        "├─ ",
        "│  ├─ ",
        "│  └─ ",
        "└─ ",
        "   └─ ",
        "      └─ ",
    ]


def test_the_python_api_grows_the_same_tree(trip_dir):
    with live(trip_dir, [trip, hotel]) as owner:
        tree = owner.call(lambda: owner.engine.tree("trip"))
        with pytest.raises(RunNotFound):
            owner.call(lambda: owner.engine.tree("nobody"))

    assert [branch.id for branch in tree.branches[:4]] == ["trip", "hotel", "trip", "trip"]


def test_a_tree_has_the_children_of_a_run_and_its_parent(fusee, tmp_path):
    with live(tmp_path, [awaiter, waiter]) as owner:
        owner.start(awaiter, "p", "c")
        owner.until_waiting("c", 1)

    def lines(*words):
        return fusee("runs", *words, "--dir", tmp_path).stdout.splitlines()

    parent = "p/1  awaiter@1  running  waits for child 'waiter as c' (position 1)"
    child = "c/1  waiter@1  running  waits for wait 'go' (position 1)"
    assert lines("tree", "p") == [parent, f"└─ child  {child}"]
    assert lines("tree", "c") == [child, f"└─ parent  {parent}"]
    assert "children: 1, 1 open; `fusee runs tree` lists them" in lines("show", "p")
    assert "parent: p/1" in lines("show", "c")
