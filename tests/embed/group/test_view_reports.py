"""A group logs each change of its primary and of its quorum once, and remembers its views."""

from __future__ import annotations

import asyncio
import logging
import re

import pytest
from msgspec.structs import replace

from fusee.admin.status.poll import ask
from fusee.admin.status.view_history import changes_of
from fusee.node.history_file import HISTORY_FILE, HistoryFile
from fusee.node.status import command_of
from fusee.vr.status import Cause, ViewChange
from fusee.wire.admin_messages import GetViewHistory, ViewBegun
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, replicas
from tests.wire.groups import members

VIEWS = (ViewChange(1_000, 4, 1, Cause.HANDOVER, 12.5, 0, "operator@host"),)


async def logged(caplog, pattern):
    """Wait for a line that matches; return all that do."""
    return await until(
        lambda: [line for line in caplog.messages if re.match(pattern, line)], every_s=0.01
    )


async def history(group):
    """Return what `cluster history` shows, once all replicas are in one view."""

    async def histories():
        return {
            slot: (await ask(group.addresses[name], GetViewHistory(), timeout_s=60)).views
            for slot, name in enumerate(NAMES)
        }

    def end_in_one_view(told):
        return all(told.values()) and len({views[-1].view for views in told.values()}) == 1

    return changes_of(await until(histories, end_in_one_view, every_s=0.01))


@pytest.mark.real
@in_loop
async def test_each_replica_logs_a_new_primary_once(tmp_path, caplog):
    caplog.set_level(logging.INFO, "fusee.node")
    async with replicas(tmp_path) as group:
        # Backups that are not connected to each other can only agree after the silence timeout.
        await group.until_connected()
        await history(group)
        first = await group.primary()
        group.kill(first)
        second = await group.primary(but=first)
        view = (await group.standing(second)).view
        survivors = sorted(set(NAMES) - {first})
        for name in survivors:
            await logged(caplog, f"replica {name}: the primary is {second} in view {view};")

    pattern = rf"replica (\w): the primary is {second} in view {view}; reason: (\w+) .* took \d+ ms"
    lines = [found for line in caplog.messages if (found := re.match(pattern, line))]
    assert sorted(line[1] for line in lines) == survivors
    assert "connection_lost" in {line[2] for line in lines}


@pytest.mark.real
@pytest.mark.parametrize("role", ["primary", "backup"])
@in_loop
async def test_the_last_replica_logs_the_loss_and_the_return_of_its_quorum_once(
    tmp_path, caplog, role
):
    async with replicas(tmp_path) as group:
        primary = await group.primary()
        await history(group)
        backups = [name for name in NAMES if name != primary]
        last, *gone = [primary, *backups] if role == "primary" else [*backups, primary]
        caplog.clear()
        caplog.set_level(logging.INFO)
        for name in gone:
            group.kill(name)
        (lost,) = await logged(caplog, f"replica {last}: no quorum for ")
        caplog.clear()
        for name in gone:
            await group.close(name)
        await group.open(gone[0])
        await logged(caplog, f"replica {last}: quorum restored after ")

    restored = next(
        line for line in caplog.messages if re.match(f"replica {last}: (no )?quorum ", line)
    )
    assert re.search(r"no quorum for [\d.]+ s in view \d+, whose primary is \w; reason", lost)
    assert re.search(r"after [\d.]+ s; the primary is \w in view \d+$", restored)


@pytest.mark.real
@in_loop
async def test_the_history_is_the_same_after_all_replicas_have_restarted(tmp_path):
    async with replicas(tmp_path) as group:
        first = await group.primary()
        await history(group)
        await group.hand_over(first)
        await group.primary(but=first)
        before = await history(group)
        assert "handover" in [change.cause for change in before]

        for name in NAMES:
            group.kill(name)
        for name in NAMES:
            await group.close(name)
        await asyncio.gather(*(group.open(name) for name in NAMES))
        await group.primary()

        assert (await history(group))[-len(before) :] == before


def test_a_replica_that_joins_a_view_later_does_not_become_its_reason():
    followed = {1: [ViewBegun(4, 1, 100, "others", 5)], 2: [ViewBegun(4, 1, 101, "others", 6)]}
    joined = {0: [ViewBegun(4, 1, 9_000_000, "started", 30)]}

    assert changes_of(followed | joined) == changes_of(followed)


def test_a_replica_that_started_before_a_view_began_is_its_reason_if_there_is_no_other():
    """After a restart of all replicas, the one that enters the view last may have caused it."""
    started = {2: [ViewBegun(7, 1, 5_030_000, "started", 1_300)]}
    followed = {1: [ViewBegun(7, 1, 5_000_000, "others", 140)]}
    suspected = {0: [ViewBegun(7, 1, 5_040_000, "silence", 150)]}

    assert changes_of(started | followed)[0].cause == "started"
    assert changes_of(started | followed | suspected)[0].cause == "silence"


def test_a_change_of_members_has_the_operator_that_any_replica_knows():
    told = {0: [ViewBegun(4, 1, 100, "grow", 5)], 1: [ViewBegun(4, 1, 101, "grow", 6, by="anna")]}

    assert [(one.cause, one.by) for one in changes_of(told)] == [("grow", "anna")]


def test_two_member_tables_reveal_the_command_between_them():
    a, b, c = three = members()

    assert command_of(three, three) == "upgrade"
    assert command_of((a,), three) == "grow"
    assert command_of(three, (a,)) == "shrink"
    assert command_of(three, members(b=1)) == "replace"
    assert command_of(three, (a, replace(b, address="127.0.0.1:1"), c)) == "set-address"


def test_the_history_of_another_group_is_ignored(tmp_path):
    HistoryFile(tmp_path, b"old").save(VIEWS)

    assert HistoryFile(tmp_path, b"old").load() == VIEWS
    assert HistoryFile(tmp_path, b"new").load() == ()


@pytest.mark.parametrize("content", [b"", b'{"group_id": "', b'{"group_id": "\xff"}', b"[]"])
def test_a_damaged_history_costs_a_warning(tmp_path, caplog, content):
    (tmp_path / HISTORY_FILE).write_bytes(content)

    assert HistoryFile(tmp_path, b"id").load() == ()
    assert "starts a new view history" in caplog.text


def test_a_history_that_cannot_be_written_costs_a_warning(tmp_path, caplog):
    HistoryFile(tmp_path / "gone", b"id").save(VIEWS)

    assert "cannot write" in caplog.text
