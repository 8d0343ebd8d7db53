"""Replace a replica that lost its disk with an empty one, as `fusee cluster replace` does."""

from __future__ import annotations

import asyncio
import shutil
import time
from typing import TYPE_CHECKING

from cluster.local.group import LOOK_S, READY_S, NotReady
from fusee.admin.plans.add_learners import epoch_of, make_learner
from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.poll import NoAnswer, ask
from fusee.admin.status.replies import Reply
from fusee.base.addresses import join_address
from fusee.wire.admin_messages import Replace, ReplicaCondition

if TYPE_CHECKING:
    from cluster.local.group import Group, Replica
    from fusee.admin.status.group_view import GroupView
    from fusee.log.superblock import Member
    from fusee.wire.admin_messages import Answer, Question, StatusReply

ANSWER_S = 10.0
"""How long to wait for a new replica to format its directory, or for the primary to commit."""


async def replace(group: Group, lost: Replica) -> int:
    """Kill a replica, erase its directory and add it as a new member. Return the new epoch."""
    await lost.process.kill()
    for entry in lost.directory.iterdir():
        shutil.rmtree(entry) if entry.is_dir() else entry.unlink()
    await lost.process.start()
    new = await _blank(lost)
    view = await _look(group)
    old = view.named(lost.place.name)
    assert old is not None, "the table has every replica"
    member = await make_learner(view, old.slot, new, lambda question: _ask(lost, question))
    return await _until_member(group, member)


async def _ask(replica: Replica, question: Question) -> Answer:
    return await ask(join_address(*replica.place.listens), question, timeout_s=ANSWER_S)


async def _blank(replica: Replica) -> StatusReply:
    """Wait until a replica reports that it belongs to no group."""
    deadline = time.monotonic() + READY_S
    while time.monotonic() < deadline:
        said = await replica.standing()
        if said is not None and said.status == ReplicaCondition.BLANK:
            return said
        await asyncio.sleep(LOOK_S)
    raise NotReady(
        f"{replica.place.name} did not start uninitialized\n{replica.process.last_words()}"
    )


async def _look(group: Group) -> GroupView:
    """Wait for a primary, and return the group's state as an operator sees it."""
    await group.primary()
    said = (await group.standings()).values()
    view = evaluate_group(
        [Reply(one.address, one, 0, one.at_us) for one in said if one is not None]
    )
    assert view is not None, "the primary has answered"
    return view


async def _until_member(group: Group, member: Member) -> int:
    deadline = time.monotonic() + READY_S
    while time.monotonic() < deadline:
        view, primary = await _look(group), group[await group.primary()]
        try:
            request = Replace(view.group_id, view.epoch, member, int(ANSWER_S * 1000))
            epoch = epoch_of(await _ask(primary, request))
        except NoAnswer:
            continue  # The primary failed. Retry with the next one.
        if epoch is not None:
            return epoch
        await asyncio.sleep(LOOK_S)
    raise NotReady(f"{member.name} did not become a member within {READY_S:g} s")
