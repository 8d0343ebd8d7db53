"""A group of complete replicas and its surroundings, shared by random seeds and scenarios."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

from fusee.sdk.registry import Registry
from fusee.testing.world.seeds import stream
from fusee.testing.world.world import EVENTS_MAX, Settings
from sim.checkers.messages import torn_messages
from sim.checkers.timers import early_timers
from sim.cluster.machine import Machine, founders
from sim.cluster.observer import ClusterObserver
from sim.cluster.operator import Operator
from sim.cluster.service import GroupLedger, GroupService
from sim.cluster.sockets import Network
from sim.protocol.violation import Violation
from sim.workloads.interpreter import workflows

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from fusee.sdk.workflow import Workflow
    from sim.checkers.ledger import Ledger
    from sim.cluster.process import ReplicaProcess
    from sim.protocol.convergence import StableViewChecker
    from sim.workloads.interpreter import Service


class SimCluster:
    """Three machines, a network, a service, an operator and the observer."""

    ledger_class = GroupLedger
    observer_class = ClusterObserver
    machine_class = Machine

    def __init__(
        self,
        seed: int,
        settings: Sequence[Settings],
        *,
        delay_us: int = 100,
        stall: float = 0.0,
        events_max: int = EVENTS_MAX,
        is_on_files: bool = False,
        make_workflows: Callable[[Service, Ledger], list[Workflow[Any, Any]]] | None = None,
    ) -> None:
        """`settings` are those of each machine. The default application is `sim.workloads`."""
        self.ledger = self.ledger_class()
        self.witness = self.observer_class(
            self.ledger, stream(seed, "witness"), founders(len(settings))
        )
        self.service = GroupService(self.ledger, lambda: False)
        self.registry = Registry(
            make_workflows(self.service, self.ledger) if make_workflows else workflows(self.service)
        )
        self._seed, self._events_max, self._is_on_files = seed, events_max, is_on_files
        self.machines: list[Machine] = self.witness.machines
        for slot, furnished in enumerate(settings):
            self._add(slot, furnished).found()
        self.world = self.service.world = self.machines[0]
        self.network = Network(self.world.scheduler, stream(seed, "network"), delay_us, stall)
        for machine in self.machines:
            machine.network = self.network
        self.operator = Operator(stream(seed, "operator"), self.network, self.witness)

    def _add(self, member_slot: int, settings: Settings) -> Machine:
        machine = self.machine_class(
            self._seed,
            len(self.machines),
            member_slot,
            self.witness,
            make_registry=lambda: self.registry,
            settings=settings,
            events_max=self._events_max,
            is_on_files=self._is_on_files,
            beside=self.machines[0] if self.machines else None,
        )
        machine.function_of = self.service.function_of  # type: ignore[assignment]
        self.machines.append(machine)
        return machine

    def succeed(self, old: Machine, off_s: float | None = None) -> Machine:
        """Have a new machine take the place of one that is well; return it.

        Once that is done the old one is switched off for `off_s`; None leaves it running.
        """
        new = self._add(old.member_slot, replace(old.settings, garbage=0.0))  # One disk is bad.
        new.network, new.kept_batches, new.plan = self.network, old.kept_batches, old.plan
        new.timing = old.timing
        new.disks_lost = 1  # Blank is blank, to operators and checkers.
        old.has_successor = True
        new.begin()
        self.operator.move(old, new, off_s)
        return new

    def begin(self) -> None:
        """Switch all machines on."""
        for machine in self.machines:
            machine.begin()

    @property
    def primary(self) -> ReplicaProcess | None:
        """Whose engine takes calls itself; None while there is none, or two."""
        processes = [machine.process for machine in self.witness.members]
        leading = [process for process in processes if process is not None and process.leads]
        return leading[0] if len(leading) == 1 else None

    def is_over(self) -> bool:
        """Whether every run has ended, and all replicas know of it."""
        primary = self.primary
        if primary is None or primary.engine.runtime.core.table.open_count:
            return False
        return self.operator.is_done and self.witness.has_converged()

    def is_stored(self) -> bool:
        """Whether their run stores do, too."""
        return self.is_over() and self.witness.are_stores_level()

    def has_settled(self, calm: StableViewChecker) -> bool:
        """Whether that is so, and has been in one view for a while (J14). Ask again and again."""
        processes = [machine.process for machine in self.witness.members if not machine.is_away]
        if not self.is_stored() or any(process.is_paused for process in processes):
            return False
        replicas: list[Any] = [process.node.node.replica for process in processes]
        try:
            return calm.has_lasted(self.world.now_us * 1000, replicas)
        except Violation as broken:
            self.ledger.blame(str(broken))
            return True

    def check(self) -> None:
        """Look at everything once more, at the end. What is wrong is in the ledger."""
        self._check_processes()
        if self.network.noise is not None:
            self.network.noise.check_end()
        facts = self.ledger.facts
        self.ledger.check(facts)
        for text in (*early_timers(facts), *torn_messages(facts)):
            self.ledger.blame(text)

    def _check_processes(self) -> None:
        self.witness.check_end()

    def end(self) -> None:
        """Switch all machines off."""
        self.operator.end()
        for machine in self.machines:
            machine.end()

    def dismantle(self) -> None:
        """Let go of everything."""
        for machine in self.machines:
            machine.dismantle()

    def describe(self) -> str:
        """Say where everybody stands."""
        said = [f"{len(self.witness.decided)} batches are decided"]
        for machine in self.machines:
            process = machine.process
            if process is None or not process.is_open:
                said.append(f"{machine.slot} is not open")
                continue
            state, core = process.node.node.replica.state, process.engine.runtime.core
            said.append(
                f"{machine.slot}{' leads' if process.leads else ''}: {state.status.value} in view"
                f" {state.view}, {state.head_op}/{state.durable_op}/{state.commit_op}, folded"
                f" {process.member.roles.folded_op}, {core.table.open_count} runs open"
            )
        return "; ".join(said)
