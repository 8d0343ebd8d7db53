"""`grow` and `replace` refuse a replica that lacks the key with which the group encrypts."""

from __future__ import annotations

import asyncio

import pytest
from click.testing import CliRunner
from msgspec.structs import replace

from fusee import Cluster, Engine
from fusee.admin.plans.add_learners import CannotJoin
from fusee.admin.plans.replace import check_old
from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.poll import ask
from fusee.base.replica_settings import MODE, ReplicaSettings
from fusee.cli.main import cli
from fusee.wire.admin_messages import GetStatus
from tests.encryption.canaries import KEY
from tests.support.aio import in_loop, until
from tests.support.fakes.replica_statuses import blank, dead, heard, standing
from tests.support.groups.clusters import free_addresses


def check_replacement(settings, **of_members):
    left = [heard(standing(slot, view=12, **of_members)) for slot in (0, 2)]
    view = evaluate_group([dead(1), *left])
    check_old(view, view.replicas[1], replace(blank(1), settings=settings), is_sure=False)


@pytest.mark.parametrize("key_ids", [(), ("old",)])
def test_a_replacement_without_the_key_in_use_is_refused(key_ids):
    with pytest.raises(CannotJoin, match="r1 lacks the encryption key new, which orders uses"):
        check_replacement(ReplicaSettings(key_ids=key_ids), key_id="new")


@pytest.mark.parametrize(
    ("settings", "of_members"),
    [
        (ReplicaSettings(key_ids=("old", "new")), {"key_id": "new"}),
        (None, {"key_id": "new"}),
        (ReplicaSettings({MODE: "server"}), {"key_id": "new"}),
        (ReplicaSettings(), {}),
        (ReplicaSettings(key_ids=("right",)), {"key_id": "wrong", "key_problem": "lacks a key"}),
    ],
    ids=["in a rotation", "an older release", "a server", "no encryption", "a wrong primary"],
)
def test_other_replacements_are_accepted(settings, of_members):
    assert check_replacement(settings, **of_members) is None


@pytest.mark.real
@pytest.mark.slow
@in_loop
async def test_grow_changes_nothing_until_both_new_replicas_have_the_key(tmp_path):
    addresses = free_addresses(("a", "b", "c"))

    def replica(name, **key):
        members = {"a": addresses["a"]} if name == "a" else addresses
        return Engine.open(tmp_path / name, workflows=[], cluster=Cluster(name, members), **key)

    async def command(*words):
        arguments = ["cluster", *words, "--seed", addresses["a"]]
        return await asyncio.to_thread(CliRunner().invoke, cli, arguments)

    def status(name):
        return ask(addresses[name], GetStatus(), timeout_s=60)

    grow = "grow", "--with", addresses["b"], "--with", addresses["c"], "--timeout", "120"
    async with replica("a", key=KEY), replica("b", key=KEY):
        created = await command("init")
        assert created.exit_code == 0, created.output
        await until(lambda: status("a"), lambda said: said.key_id)
        async with replica("c"):
            refused = await command(*grow)
            assert refused.exit_code == 5, refused.output
            assert "c lacks the encryption key" in refused.output
            assert [(await status(name)).group_id for name in "bc"] == [b"", b""]
        async with replica("c", key=KEY):
            grown = await command(*grow)
            assert grown.exit_code == 0, grown.output
