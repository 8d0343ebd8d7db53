"""A simulated operator who replaces each replica whose disk is lost, while other faults continue.

    the disk is lost ──> its replica waits, blank ──some time──> fusee cluster replace, until done

A healthy machine that was replaced is left running or switched off, perhaps for good. If it is left
on, it is restarted again and again, as by a supervisor that was not updated.

The operator runs the real command, on a separate machine that is never partitioned. The command may
get too short a timeout, and is run again whatever it reports. The same holds for the commands
that finalize an upgrade, shrink the group and record new addresses.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final, TypeVar

from fusee.admin.plans.add_learners import CannotJoin
from fusee.admin.plans.init import InitRefused, carry_out, plan_init
from fusee.admin.status.poll import NoAnswer, ask, poll_group
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.cli.cluster.grace import StepGrace
from fusee.cli.cluster.learners import wait_for_primary
from fusee.cli.cluster.replace import replace_member
from fusee.cli.cluster.set_address import record_addresses
from fusee.cli.cluster.shrink import remove_members
from fusee.cli.cluster.upgrade import _finalize
from fusee.cli.exit_codes import CommandFailed
from fusee.cli.target.group import GroupTarget
from fusee.vr.reconfig.members import FIRST_EPOCH
from sim.cluster.loops import ThreadLoop
from sim.protocol.disk import GROUP

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine
    from random import Random

    from fusee.admin.status.group_view import GroupView
    from sim.cluster.machine import Machine
    from sim.cluster.observer import ClusterObserver
    from sim.cluster.sockets import Network

T = TypeVar("T")

AGAIN_S: Final = 0.1
TIMEOUTS_S: Final = (0.005, 0.05, 2.0, 2.0)
GRACES_S: Final = (0.0, 0.05, 2.0)
RESTARTS_S: Final = (0.2, 1.0)
FOR_GOOD_S: Final = 1e6
OWN_SLOT: Final = 99
"""On the network; no machine has it."""


class Operator:
    """The operator of one group."""

    def __init__(self, random: Random, network: Network, witness: ClusterObserver) -> None:
        self._random = random
        self._witness = witness
        self._machines = witness.machines
        self._loop = ThreadLoop(network, OWN_SLOT, self._on_error, lambda: None, delay_us=lambda: 0)
        self._cases: set[Machine] = set()
        self._is_shrinking = self._is_recording = False
        self.is_founding = False

    def found(self) -> None:
        """Have the machines made a group, with the log of the first."""
        self.is_founding = True
        self._cases.update(self._machines)
        self._begin(self._found())

    def see_to(self, machine: Machine, after_s: float = 0.0) -> None:
        """Have a replica replaced, beginning after a while; unless that is being done."""
        if machine not in self._cases:
            self._cases.add(machine)
            self._begin(self._replace(machine, after_s))

    def move(self, old: Machine, new: Machine, off_s: float | None) -> None:
        """Have a replica replaced that is well; then switch it off for so long, if at all."""
        self._cases.add(new)
        self._begin(self._move(old, new, off_s))

    def shrink(self, first: Machine, second: Machine, off_s: float | None) -> None:
        """Remove two of five replicas; then switch them off for `off_s`, unless that is None."""
        first.has_successor = second.has_successor = self._is_shrinking = True
        self._begin(self._shrink(first, second, off_s))

    def change_addresses(self, *machines: Machine, after_s: float = 0.0) -> None:
        """Restart machines at new addresses, and begin to record those after a while."""
        for machine in machines:
            machine.change_address()
        if not self._is_recording:
            self._is_recording = True
            self._begin(self._record_addresses(after_s))

    def await_barring(self, machine: Machine) -> None:
        """Have a replica that was set back replaced, once its directory is refused."""
        self._cases.add(machine)
        self._begin(self._begin_anew(machine))

    def finalize_upgrade(self) -> None:
        """Have the group commit the newest format level."""
        self._begin(self._finalize())

    def run(
        self, command: Callable[[GroupTarget, GroupView], Coroutine[Any, Any, T]]
    ) -> asyncio.Task[T]:
        """Run a command once, on the group's present state. A scenario reads its result."""

        async def poll_and_run() -> T:
            target = self._target()
            view = target.evaluate(await poll_group(target.seeds))
            assert view is not None, "a replica answers"
            return await command(target.pinned_to(view), view)

        return self._loop.create_task(poll_and_run())

    def sees_to(self, member_slot: int) -> bool:
        """Whether somebody waits to have a slot."""
        return any(machine.member_slot == member_slot for machine in self._cases)

    @property
    def is_done(self) -> bool:
        """Whether the group is not shrinking, and no running machine waits for a command."""
        waiting = (*self._cases, *(machine for machine in self._machines if machine.has_moved))
        return not self._is_shrinking and all(machine.is_away for machine in waiting)

    def end(self) -> None:
        """Give up whatever is under way."""
        self._loop.discard()

    def _begin(self, work: Coroutine[Any, Any, None]) -> None:
        self._loop.create_task(work).add_done_callback(lambda task: task.result())

    async def _found(self) -> None:
        while not await self._run_init():
            self._machines[0].marks.hit("init:again")
            await asyncio.sleep(AGAIN_S)
        self._cases.clear()
        self.is_founding = False

    async def _run_init(self) -> bool:
        """Do as `fusee cluster init --from`; return whether it says that it is done."""
        target, timeout_s = self._target(), self._random.choice(TIMEOUTS_S)
        try:
            asked = await poll_group(target.seeds)
            plan = plan_init(target.seeds, asked, bytes(16), self._machines[0].name)
            await carry_out(plan, partial(ask, timeout_s=timeout_s))
            await wait_for_primary(target, (), FIRST_EPOCH, self._loop.time() + timeout_s)
        except InitRefused, CommandFailed, NoAnswer:
            return False
        return True

    async def _finalize(self) -> None:
        """Do as `fusee cluster upgrade --finalize`, until it says that it is done."""
        while True:
            target = self._target()
            view = target.evaluate(await poll_group(target.seeds))
            with suppress(CommandFailed):
                timeout_s = self._random.choice(TIMEOUTS_S)
                now = view and await _finalize(target, view, timeout_s, self._grace())
                if now and now.format_level == NEWEST_LEVEL:
                    return
            await asyncio.sleep(AGAIN_S)

    async def _shrink(self, first: Machine, second: Machine, off_s: float | None) -> None:
        """Run `fusee cluster shrink` until it succeeds."""
        while self._is_shrinking:
            await asyncio.sleep(AGAIN_S)
            target, timeout_s = self._target(), self._random.choice(TIMEOUTS_S)
            if (view := target.evaluate(await poll_group(target.seeds))) is None:
                continue
            try:
                names = first.name, second.name
                await remove_members(target.pinned_to(view), view, names, timeout_s, self._grace())
                self._is_shrinking = False
            except CannotJoin, CommandFailed:
                first.marks.hit("shrink:again")
        self._witness.on_shrunk(first, second)
        for machine in (first, second):
            self._begin(self._retire(machine, off_s))

    async def _record_addresses(self, after_s: float) -> None:
        """Run `fusee cluster set-address` whenever running machines have moved."""
        await asyncio.sleep(after_s)
        while any(one.has_moved for one in self._machines):
            await asyncio.sleep(AGAIN_S)
            moved = [one for one in self._machines if one.has_moved and not one.is_away]
            if not moved:
                continue
            wanted, timeout_s = {m.name: m.address for m in moved}, self._random.choice(TIMEOUTS_S)
            try:
                _, now = await record_addresses(self._target(), wanted, timeout_s, self._grace())
            except CannotJoin, CommandFailed:
                moved[0].marks.hit("address:again")
                continue
            self._witness.on_recorded(wanted, now.epoch)
            for machine in moved:
                machine.has_moved &= machine.address != wanted[machine.name]
        self._is_recording = False

    def _grace(self) -> StepGrace:
        return StepGrace(self._random.choice(GRACES_S), say=lambda line: None, by="")

    def _target(self) -> GroupTarget:
        return GroupTarget(tuple(one.address for one in self._machines), None, group_id=GROUP)

    async def _begin_anew(self, machine: Machine) -> None:
        while machine.is_set_back:  # Its disk may be lost before that.
            await asyncio.sleep(AGAIN_S)
            if machine.is_barred:
                machine.lose_disk()
        await self._replace(machine, 0.0)
        machine.marks.hit("set-back:replaced")

    async def _move(self, old: Machine, new: Machine, off_s: float | None) -> None:
        await self._replace(new, 0.0, is_sure=True)
        await self._retire(old, off_s)

    async def _retire(self, old: Machine, off_s: float | None) -> None:
        if off_s is None:
            old.marks.hit("retired:stays")
        elif not old.is_away:
            old.leave()
            old.marks.hit("retired:off")
            await asyncio.sleep(off_s)
            old.marks.hit("retired:comes-back")
            old.begin()
        while True:  # It may never hear that it was replaced: then nothing else ends a wait there.
            await asyncio.sleep(self._random.choice(RESTARTS_S))
            old.crash()

    async def _replace(self, machine: Machine, after_s: float, *, is_sure: bool = False) -> None:
        await asyncio.sleep(after_s)
        replaced = 0
        while replaced < (lost := machine.disks_lost):  # The next one may be lost meanwhile.
            if not machine.is_away and await self._run_command(machine, is_sure):
                replaced = lost
            else:
                await asyncio.sleep(AGAIN_S)
        self._cases.remove(machine)

    async def _run_command(self, machine: Machine, is_sure: bool) -> bool:
        """Do as `fusee cluster replace`; return whether it says that it is done."""
        target = self._target()
        view = target.evaluate(await poll_group(target.seeds))
        if view is None:
            return False
        timeout_s = self._random.choice(TIMEOUTS_S)
        try:
            member, epoch = await replace_member(
                target.pinned_to(view),
                view,
                machine.name,
                machine.address,
                is_sure,
                timeout_s,
                self._grace(),
            )
        except CannotJoin, CommandFailed, NoAnswer:
            machine.marks.hit("replace:again")
            return False
        self._witness.on_replaced(machine, member, epoch)
        return True

    def _on_error(self, context: dict[str, Any]) -> None:
        self._machines[0].on_error(f"operator: {context.get('message')}", context.get("exception"))
