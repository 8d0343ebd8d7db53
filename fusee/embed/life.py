"""The life of one open engine: opening, running, stopping, closing.

Opening and closing are written so that every way out releases what was taken: the lock, the
device, threads, coroutines. Close always returns.
"""

from __future__ import annotations

import asyncio
import os
from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING

from fusee.base.errors import EngineStopped
from fusee.embed.assembly import Assemble, Assembly
from fusee.embed.client import Client
from fusee.embed.filing import Filing
from fusee.embed.gathering import Gathering
from fusee.embed.housekeeping import Housekeeping
from fusee.embed.last_flush import flush_rest
from fusee.embed.marking import Marking
from fusee.embed.owner import serve
from fusee.embed.programs import Loader, Registry
from fusee.embed.pump import Pump
from fusee.embed.slowing import Slowing
from fusee.embed.watchdog import Watchdog
from fusee.engine.commitlog import Stopped
from fusee.engine.core import Core
from fusee.engine.run import Run
from fusee.engine.steps import keep_arrived
from fusee.io.attempt import tell_cut_off
from fusee.io.step_runner import StepRunner
from fusee.io.upkeep import Upkeep
from fusee.io.wakeup import wake_loop
from fusee.loop.gather import install_gather
from fusee.loop.illegal import refuse
from fusee.loop.ordered import check_ordered_set, install_ordered_set
from fusee.loop.wait_for import install_wait_for
from fusee.loop.workflow_loop import in_workflow_code
from fusee.record.recorded import repr_of, text_of
from fusee.sdk.logs import logger
from fusee.sdk.runlog import emit

if TYPE_CHECKING:
    from fusee.admin.server import AdminServer
    from fusee.embed.assembly import Membership
    from fusee.embed.group_client import GroupClient
    from fusee.embed.member import Member
    from fusee.embed.stored import Stored
    from fusee.io.surroundings import Surroundings

LOGGER = logger("fusee")
EXIT_CODE_STOPPED = 70
RUNS_BACK_MAX = 50
"""How many runs of the store one iteration brings back, when the engine has been opened."""


class Life:
    """Everything that exists while an engine is open."""

    client: Client | GroupClient
    """Takes the calls of this engine, whoever answers them."""
    here: Client
    """Answers them, where this engine leads."""
    core: Core
    pump: Pump
    housekeeping: Housekeeping
    runner: StepRunner
    assembly: Assembly

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        assemble: Assemble,
        registry: Registry,
        surroundings: Surroundings,
        *,
        sync_threads: int,
        async_steps: int,
        exit_on_stop: bool,
        has_admin: bool,
        blocked_after_s: float | None,
    ) -> None:
        self.registry = registry
        self.surroundings = surroundings
        self.stopped: BaseException | None = None
        self._loop = loop
        self._wake_loop = wake_loop(loop)
        self._assemble = assemble
        self._sync_threads = sync_threads
        self._async_steps = async_steps
        self._exit_on_stop = exit_on_stop
        self._has_admin = has_admin
        self._blocked_after_s = blocked_after_s
        self.member: Member | None = None
        """The engine's part in its group; None where nobody else can lead."""
        self.filing: Filing | None = None
        self._watchdog: Watchdog | None = None
        self._admin: AdminServer | None = None
        self._closed = False
        self._end: asyncio.Future[None] = loop.create_future()
        self.was_opened = False
        """Whether opening succeeded; true also after the end."""

    async def open(self) -> None:
        """Open: recover the runs, lead a new view, and let open runs go on."""
        install_ordered_set()
        install_wait_for()
        install_gather()
        check_ordered_set()
        assembled = self._assemble(self.surroundings.clock, self._wake_loop)
        self.assembly = assembled if isinstance(assembled, Assembly) else await assembled
        release = self.assembly.release
        try:
            for report in self.assembly.reports:
                LOGGER.warning("%s", report)
            self._wire()
            release = self._finish
            if self._blocked_after_s is not None:
                self._watchdog = Watchdog(
                    self.core.watch, self.surroundings, self._blocked_after_s, self._wake_loop
                )
            if self.member is None:
                self._go_on()
            self.pump.wake()
            if self.assembly.directory is not None and self._has_admin:
                self._admin = serve(self, self.assembly.directory.path)
        except BaseException:
            release()  # Nobody closes what he could not open.
            raise
        self.was_opened = True

    def _go_on(self) -> None:
        """Let the open runs go on; a member's do when it leads."""
        for run in self.core.table.open_runs():
            if not run.is_parked:
                self.core.queue(run)
        self.core.parking.begin()

    def _wire(self) -> None:
        assembly, loop, surroundings = self.assembly, self._loop, self.surroundings
        threads = surroundings.make_threads(self._sync_threads, self._wake_loop)
        self._threads = threads
        self.runner = StepRunner(
            loop,
            threads,
            surroundings,
            async_steps=self._async_steps,
            sync_steps=self._sync_threads,
            on_interrupt=self._interrupted,
            on_bug=assembly.node.stop,
        )
        self.core = Core(
            assembly.node,
            table=assembly.table,
            steps=self.runner,
            load_program=Loader(
                self.registry, lambda: self.core, surroundings.entropy, surroundings.python
            ).load,
            say=emit,
            wake=lambda: None,  # The pump, once there is one.
            journal_limits=self.surroundings.journal_limits,
        )
        self.runner.bind(self.core)
        membership = assembly.membership
        self.here = self.client = Client(
            self.core,
            loop,
            self.check_usable if membership is None else self._check_leads,
            LOGGER.warning,
            assembly.node.stop,
            surroundings.entropy,
            None if membership is None else membership.log.confirm,
        )
        self.upkeep = Upkeep(
            assembly.log,
            loop,
            surroundings,
            self._wake_loop,
            assembly.node.stop,
            self._tell_space,
        )
        self._wire_pump()
        if membership is not None:
            self._join(membership)
        if assembly.stored is not None:
            self._file(assembly.stored)
        assembly.begin(self._tell_space, self._on_store_news, self.pump.run_after)

    def _join(self, membership: Membership) -> None:
        """Follow the group, and let calls travel to whoever leads it."""
        # Loaded here: an engine that is alone need not pay for it.
        from fusee.embed.member import Member

        self.member = Member(
            self.here,
            membership,
            self.registry,
            self._loop,
            self.runner,
            clock=self.surroundings.clock,
            python=self.surroundings.python,
            check_usable=self.check_usable,
            wake=self.pump.wake,
        )
        self.client = self.member.client

    def _file(self, stored: Stored) -> None:
        """Keep the run store up to date, and take out of memory what only waits."""
        surroundings, node, member = self.surroundings, self.assembly.node, self.member
        self.filing = Filing(
            self.core,
            stored,
            self._loop,
            surroundings,
            self._wake_loop,
            code=self.registry.code,
            read=node.read,
            known_op=(lambda: node.committed_op) if member is None else member.roles.storable_op,
            slowing=Slowing(self._loop, node.slow, self.assembly.note_stuck),
            on_savepoint=self.assembly.note_savepoint,
            at_mark=partial(self.assembly.come_to_mark, stored.store_op),
            marking=Marking(
                node, stored.index, self._loop, self.assembly.mark_bytes, self.assembly.wants_mark
            ),
            is_ours=self._is_ours,
        )
        self.here.finding = self.filing.finding

    def _go_on_with(self, member: Member) -> None:
        """The group has moved on without this replica: know what the store of another one does."""
        assert self.filing is not None, "members have a run store"
        self.filing.close(is_replaced=True)
        stored = self.assembly.exchange_store()
        member.roles.begin_anew(stored.index)
        self._file(stored)

    def _wire_pump(self) -> None:
        assembly, surroundings = self.assembly, self.surroundings
        self.pump = Pump(
            self._loop,
            self.core,
            assembly.node,
            steps_in_flight=self.runner.in_flight,
            yield_gil=assembly.yield_gil,
            gathering=None if assembly.membership is None else Gathering(surroundings.clock),
            seal_delay_s=assembly.seal_delay_s,
            clock_look_s=surroundings.clock_look_s,
            turns_max=surroundings.turns_max,
            on_turned=self._turned,
        )
        self.core.wake = self.pump.wake
        self.housekeeping = Housekeeping(
            self._loop, assembly.node, partial(self.pump.guarded, self._keep_house)
        )
        assembly.node.listen(self.core.gate.open, self.pump.wake, self._on_stop)

    def _tell_space(self, is_low: bool) -> None:
        self.core.storage_full = is_low

    def _turned(self) -> None:
        """After each iteration: resume what waited for room, and schedule the housekeeping."""
        if self.member is None:
            if not self.core.returning.is_over and self.core.returning.look(RUNS_BACK_MAX):
                self.pump.wake()
        elif self.core.draining:
            # A backup iterates only to fold batches, and its store reads them from the same cache.
            self.housekeeping.make_due()
        self.housekeeping.note_activity()
        if self.runner.has_waiting:
            self.runner.start_waiting()
        if self.here.waiting_for_room:
            self.here.room_again()

    def _keep_house(self) -> None:
        """Follow the group, feed the run store and look after the log's files."""
        member, assembly = self.member, self.assembly
        if member is not None:
            if assembly.has_new_store and member.steps_back():
                self._go_on_with(member)
            member.look(is_slowed=self.filing is not None and self.filing.slowing.is_slowed)
        if self.filing is not None:
            self.filing.look()
        self.upkeep.look()

    def _on_store_news(self) -> None:
        """Another replica's store has arrived, or another replica waits for a checkpoint."""
        self.housekeeping.make_due()
        self.pump.wake()

    def check_usable(self) -> None:
        """Raise when the engine cannot take calls: closed, stopped, forked, another loop."""
        if self.stopped is not None:
            raise EngineStopped(f"the engine has stopped: {text_of(self.stopped)}", self.stopped)
        if self._closed or not self.was_opened:
            raise EngineStopped("the engine is closed")
        if self.assembly.directory is not None:
            self.assembly.directory.check_owner()
        loop = asyncio.get_running_loop()
        if loop is not self._loop:
            if in_workflow_code():
                refuse("a call of an engine", "move it into ctx.step(...), or use ctx.external(id)")
            raise RuntimeError("the engine belongs to another event loop; call it there")

    def _check_leads(self) -> None:
        """Raise when the engine itself cannot answer calls."""
        self.check_usable()
        if self.member is not None:
            self.member.check_leads()

    # ------------------------------------------------------------ stopping

    def _on_stop(self, stopped: Stopped) -> None:
        """The log has stopped: gates never open, waiters hear it, health fails."""
        cause = stopped.reason
        self.stopped = cause if cause is not None else EngineStopped()
        self.core.gate.shut_for_good()
        self.core.drain()
        self.runner.stop()
        self.assembly.distrust(cause)
        error = EngineStopped(f"the engine has stopped: {text_of(self.stopped)}", cause)
        error.__cause__ = cause
        LOGGER.critical("the engine has stopped and its process should end: %s", repr_of(cause))
        self._tell_waiters(error)
        if self._exit_on_stop:
            os._exit(EXIT_CODE_STOPPED)

    def fail(self, error: BaseException) -> None:
        """The engine was to open while the application ran already, and could not."""
        self.stopped = error
        LOGGER.critical("the engine could not be opened and its process should end: %r", error)
        if self._exit_on_stop:
            os._exit(EXIT_CODE_STOPPED)

    def _tell_waiters(self, error: EngineStopped) -> None:
        self.here.stop(error)
        if self.member is not None:
            self.member.stop(error)

    def _interrupted(self, error: BaseException) -> None:
        """A step raised SystemExit or KeyboardInterrupt: drain; asyncio ends the program."""
        self.core.drain()
        self._tell_waiters(EngineStopped(f"a step raised {error!r}; the engine is draining", error))

    # ------------------------------------------------------------ closing

    async def close(self, drain_s: float) -> None:
        """Close; see `Engine.close`. Who comes second waits for the first."""
        if self._closed or not self.was_opened:
            if self._closed and not self._end.done():
                await asyncio.wait((self._end,))
            return
        self._closed = True
        self.core.drain()
        try:
            if self.stopped is None and self._is_ours():
                await self._drain(drain_s)
        finally:
            self._finish()
            if self._admin is not None:
                await self._admin.close()

    def _is_ours(self) -> bool:
        """Whether this is the process that opened the directory, not a child forked later."""
        directory = self.assembly.directory
        return directory is None or directory.is_owner

    async def _drain(self, drain_s: float) -> None:
        """Let running functions finish, then cut them off; write what they brought."""
        deadline = self._loop.time() + drain_s
        try:
            if self.member is not None:
                # Half of the time: all runs of the group wait for this (HO-3).
                await self.member.handover.leave(drain_s / 2)
            await self.runner.idle(deadline - self._loop.time())
        finally:
            tell_cut_off(self.runner.running, "closing; it runs again after the next open")
            self.runner.stop()
        await self.runner.idle(drain_s / 2)
        for run in self.core.table.open_runs():
            keep_arrived(self.core, run)
        await flush_rest(self.assembly.node, self.here, drain_s / 2)

    def _finish(self) -> None:
        """Release everything. Runs on every way out, does not wait, and leaves nothing undone."""
        with ExitStack() as releases:
            releases.callback(self._end.set_result, None)
            releases.callback(self.assembly.release)
            if self.filing is not None:
                releases.callback(self.assembly.withhold_for, self.filing.store)
                releases.callback(self.filing.close)
            releases.callback(self.upkeep.close)
            releases.callback(self._threads.close)
            releases.callback(self.runner.close)
            if self._watchdog is not None:
                releases.callback(self._watchdog.close)
            if self._admin is not None:
                self._admin.shut()  # Before the lock: the next owner makes a socket of its own.
            self.pump.close()
            self.housekeeping.close()
            self.runner.stop()
            # Runs replayed only to be asked something are in no table, but wait for a turn.
            for run in [*self.core.table.in_memory(), *self.core.ready]:
                if isinstance(run, Run):
                    self.core.unload(run)
            self.core.unwind_some(len(self.core.detached))
            self.core.gate.shut_for_good()
            self._tell_waiters(EngineStopped("the engine was closed"))
