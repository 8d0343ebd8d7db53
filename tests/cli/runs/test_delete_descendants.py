"""`fusee runs delete --query` says which runs remain, and `--descendants` leaves none behind."""

from __future__ import annotations

import json
from typing import Any

import pytest

from fusee import Context, Signal, workflow
from fusee.cli.runs import descendants
from fusee.cli.runs.bulk import BulkCommand
from fusee.cli.target.caller import Target
from tests.support.fakes.owners import live
from tests.support.waiting import wait_until

go = Signal[None]("go")


@workflow
async def node(ctx: Context, plan: dict[str, Any]) -> None:
    """Await the `children` of a plan, abandon others, and then wait, fail or continue."""
    for name, child in plan.get("children", {}).items():
        await ctx.child(node, name, child)
    for name, child in plan.get("abandons", {}).items():
        await ctx.options(close_policy="abandon").child(node, name, child).started()
    if plan.get("waits"):
        await ctx.wait_for(go)
    if plan.get("fails"):
        raise ValueError("as planned")
    if "then" in plan:
        return ctx.continue_as_new(plan["then"])
    return None


THREE_GENERATIONS = {"children": {"child": {"children": {"grandchild": {}}}}}


class Site:
    def __init__(self, fusee, directory, owner):
        self._fusee, self._directory, self.owner = fusee, directory, owner

    def runs(self, *words):
        return self._fusee("runs", *words, "--dir", self._directory)

    def delete(self, query, *words):
        return self.runs("delete", "--query", query, "--yes", "--rate", "10000/s", *words)

    def left(self):
        rows = self.runs("list", "-o", "tsv").stdout.splitlines()[1:]
        return sorted("/".join(row.split("\t")[:2]) for row in rows)

    def start(self, workflow_id, plan, *, leaves_open=0):
        options = self.owner.engine.options(reuse="allow")
        run = self.owner.call(lambda: options.start(node, workflow_id, plan))
        if not plan.get("waits"):
            self.owner.call(run.result)
        self.settle(leaves_open)

    def settle(self, count):
        """Wait until only so many runs are open. A child starts before its parent ends."""
        engine = self.owner.engine
        wait_until(
            lambda: self.owner.call(lambda: engine.count("status = 'running'")).total == count
        )


@pytest.fixture
def site(fusee, tmp_path):
    with live(tmp_path / "data", [node]) as owner:
        yield Site(fusee, tmp_path / "data", owner)


def remaining(result):
    kinds = json.loads(result.stdout)["remaining"]
    assert all(kind["count"] == len(kind["runs"]) for kind in kinds.values())
    return {
        name: sorted(f"{run['id']}/{run['run']}" for run in kind["runs"])
        for name, kind in kinds.items()
        if kind["count"]
    }


def test_a_plain_deletion_names_the_open_matches_and_the_children(site):
    site.start("order-1", THREE_GENERATIONS)
    site.start("order-2", {"waits": True}, leaves_open=1)

    planned = site.delete("id STARTS WITH 'order-'", "--dry-run", "-o", "json")
    done = site.delete("id STARTS WITH 'order-'")

    assert json.loads(planned.stdout)["would_delete"] == 1
    assert remaining(planned) == {"open": ["order-2/1"], "children": ["child/1"]}
    assert (done.exit_code, done.stdout) == (0, "deleted 1 runs\n")
    assert (
        "1 open runs match and remain; end them, and repeat the command: order-2/1" in done.stderr
    )
    assert "1 children of these IDs remain" in done.stderr
    assert site.left() == ["child/1", "grandchild/1", "order-2/1"]


def test_children_that_match_too_do_not_remain(site):
    site.start("order", THREE_GENERATIONS)

    done = site.delete("run > 0")

    assert (done.stdout, done.stderr) == ("deleted 3 runs\n", "")


def test_descendants_of_every_kind_go_and_strangers_stay(site):
    continues = {"children": {"early": {}}, "then": {"children": {"late": {}}}}
    abandons = {"retried": {"children": {"kept": {}}, "fails": True}, "reset": {}}
    site.start("order", {"children": {"continues": continues}, "abandons": abandons})
    site.start("other", THREE_GENERATIONS)
    assert site.runs("retry", "retried").exit_code == 0
    assert site.runs("reset", "reset", "--to", "1").exit_code == 0
    site.settle(0)

    planned = site.delete("id = 'order'", "--descendants", "--dry-run")
    done = site.delete("id = 'order'", "--descendants", "-o", "json")

    assert planned.stdout == "would delete 10 runs\n"
    assert (done.exit_code, json.loads(done.stdout)["deleted"], remaining(done)) == (0, 10, {})
    assert site.left() == ["child/1", "grandchild/1", "other/1"]


def test_a_run_of_the_same_id_that_was_started_separately_keeps_its_children(site):
    site.start("order", {"children": {"first": {}}})
    site.start("order", {"children": {"second": {}}, "then": {"children": {"third": {}}}})
    site.start("order", {"children": {"fourth": {}}})

    done = site.delete("id = 'order' AND run = 3", "--descendants", "-o", "json")

    assert remaining(done) == {"same_id": ["order/1", "order/2", "order/4"]}
    assert site.left() == ["first/1", "fourth/1", "order/1", "order/2", "order/4"]


def test_an_open_descendant_keeps_its_ancestors_until_it_has_ended(site):
    child = {"abandons": {"grandchild": {"waits": True}}}
    site.start("order", {"children": {"child": child, "sibling": {}}}, leaves_open=1)

    first = site.delete("id = 'order'", "--descendants", "-o", "json")
    left = site.left()
    site.runs("terminate", "grandchild")
    second = site.delete("id = 'order'", "--descendants")

    assert (first.exit_code, left) == (1, ["child/1", "grandchild/1", "order/1"])
    assert remaining(first) == {
        "open_descendants": ["grandchild/1"],
        "ancestors": ["child/1", "order/1"],
    }
    assert (second.exit_code, second.stdout, site.left()) == (0, "deleted 3 runs\n", [])


def test_the_children_of_a_deleted_child_are_found(site):
    site.start("order", THREE_GENERATIONS)
    site.runs("delete", "child")

    assert site.delete("id = 'order'", "--descendants").stdout == "deleted 2 runs\n"
    assert site.left() == []


@pytest.mark.parametrize("generations", [1, 2])
def test_an_interrupted_deletion_is_finished_by_the_same_command(site, monkeypatch, generations):
    site.start("order", THREE_GENERATIONS)
    act_on = BulkCommand.act_on

    def interrupted(command, selection):
        if command.done == generations:
            raise KeyboardInterrupt
        act_on(command, selection)

    with monkeypatch.context() as patch:
        patch.setattr(BulkCommand, "act_on", interrupted)
        first = site.delete("id IN ('order', 'grandchild') ORDER BY started", "--descendants")
    second = site.delete("id = 'order'", "--descendants")

    assert (first.exit_code, second.stdout) == (130, f"deleted {3 - generations} runs\n")
    assert site.left() == []


def test_a_child_that_is_retried_during_the_deletion_keeps_its_parent(site, monkeypatch):
    site.start("order", {"abandons": {"child": {"fails": True}}})

    def retry(*_):
        site.owner.call(site.owner.engine.get(node, "child").retry)
        wait_until(lambda: site.owner.call(lambda: site.owner.engine.count("run = 2")).total)

    monkeypatch.setattr(BulkCommand, "confirm", retry)
    done = site.delete("id = 'order'", "--descendants")

    assert (done.exit_code, site.left()) == (1, ["child/2", "order/1"])
    assert "1 runs were kept for descendants that remain" in done.stderr


def test_more_children_than_a_description_or_a_query_holds(site, monkeypatch):
    monkeypatch.setattr(descendants, "PAGE_RUNS_MAX", 50)
    names = [f"it's-{number:080}" for number in range(210)]
    site.start("order", {"abandons": {**{name: {} for name in names}, "last": THREE_GENERATIONS}})

    noted = site.delete("id = 'order'", "--dry-run")
    done = site.delete("id = 'order'", "--descendants")

    assert "211 children of these IDs remain" in noted.stderr
    assert noted.stderr.endswith(" and 201 more\n")
    assert (done.stdout, site.left()) == ("deleted 214 runs\n", [])


@pytest.mark.parametrize("has_key", [True, False])
def test_encrypted_runs_go_with_and_without_the_key(fusee, tmp_path, has_key):
    pytest.importorskip("cryptography", reason="this extra is not installed")
    keys = tmp_path / "keys"
    assert fusee("keys", "add", keys).exit_code == 0
    with live(tmp_path / "data", [node], key=keys) as owner:
        site = Site(fusee, tmp_path / "data", owner)
        site.start("order", {"children": {"a": THREE_GENERATIONS, "b": {}}})
        assert Target(tmp_path / "data", 300).info().is_confidential

        done = site.delete("id = 'order'", "--descendants", *(["--key-file", keys] * has_key))

        assert (done.stdout, site.left()) == ("deleted 5 runs\n", [])


@pytest.mark.parametrize("option", ["--descendants", "--dry-run"])
def test_the_options_need_a_query(site, option):
    site.start("order", {})

    refused = site.runs("delete", "order", option)

    assert (refused.exit_code, site.left()) == (2, ["order/1"])
    assert "--query \"id = 'ID'\"" in refused.stderr
