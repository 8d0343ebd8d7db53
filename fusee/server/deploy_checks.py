"""Serve the workers' deploy checks, and waive those that are not needed (DC-1, DC-10, DC-12)."""

import asyncio
from collections.abc import Callable, Sequence

from msgspec.structs import replace

from fusee.base.checksum import shard_of
from fusee.base.deploy_verdict import DeployRank, DeployState, DeployVerdict, rank_of
from fusee.base.errors import RunStoreDamaged
from fusee.base.logging import logger
from fusee.replay.deploy_files import Served, held_runs
from fusee.replay.slices import Slices
from fusee.replay.survey import survey_of
from fusee.server.serving_builds import DefaultFleetBuilds, NamedFleetBuilds, ServingBuilds
from fusee.wire.worker_messages import AskSurvey, DeployChecked, LookUpFailed, Surveyed, WaiveCheck
lazy from fusee.base.run_survey import RunKey, Survey
lazy from fusee.runtime.parts import EngineParts
lazy from fusee.server.leases import LeaseTable
lazy from fusee.server.session import Fleet, Session

LOGGER = logger("fusee.server")
NOTE_S = 1.0
"""How often the server notes what is serving."""
SURVEY_S_MAX = 600.0
_SURVEYED_RUN_BYTES = 50


class DeployChecks:
    """The checks of the workers during one reign."""

    def __init__(
        self,
        parts: EngineParts,
        leases: LeaseTable,
        on_change: Callable[[], None],
        open_runs_of: Callable[[Fleet], int],
        *,
        is_in_group: bool,
    ) -> None:
        """`on_change` is called when a worker that has joined passes. Raises `RunStoreDamaged`."""
        self._table = parts.core.table
        self._fleets = leases.fleets
        self._open_runs_of = open_runs_of
        self._loop = parts.loop
        self._environment = parts.environment
        self._files = parts.deploy_files()
        self._memories: dict[Fleet, ServingBuilds] = {
            self._fleets.default: DefaultFleetBuilds(parts.core, self._files)
        }
        self._leases = leases
        self._on_change = on_change
        self._surveys: dict[Session, asyncio.Task[None]] = {}
        self._unreadable: dict[Session, list[int]] = {}
        self._surveying = asyncio.Lock()
        """One survey at a time, so that many new workers cannot take the whole loop."""
        self._noted_s = self._loop.time()
        if is_in_group:  # Other builds may have served under other primaries.
            self._files.note_served(Served())

    def on_verdict(self, session: Session, message: DeployChecked) -> None:
        """Take a worker's verdict. One that has passed in a session stays passed."""
        before, verdict = session.deploy_check, message.verdict
        if verdict.rank and session.has_joined and session.has_passed:
            return  # It has crossed a `WaiveCheck`.
        if message.unreadable is not None:
            self._unreadable[session] = message.unreadable
        self._set(session, verdict)
        self._waive(session)
        if rank_of(session.deploy_check) is DeployRank.FAILED and verdict != before:
            advice = verdict.advice.replace("\n", "\n  ")
            text = "worker %s %s\n  %s"
            LOGGER.diagnose("deploy-check-failed", text, session.name, verdict.outcome, advice)

    def _set(self, session: Session, verdict: DeployVerdict) -> None:
        had_passed, session.deploy_check = session.has_passed, verdict
        if session.has_joined and session.has_passed != had_passed:
            self._on_change()

    def _waive(self, session: Session) -> None:
        verdict = session.deploy_check
        if verdict is None or not verdict.rank:
            return
        is_accepted = self._files.is_accepted(verdict.build)
        if is_accepted or verdict.build in self._serving_builds(session.fleet):
            state = DeployState.ACCEPTED if is_accepted else DeployState.SKIPPED
            session.send(WaiveCheck(is_accepted))
            self._set(session, replace(verdict, state=state))

    def _memory_of(self, fleet: Fleet) -> ServingBuilds:
        if fleet not in self._memories:
            self._memories[fleet] = NamedFleetBuilds(self._fleets, fleet)
        return self._memories[fleet]

    def forget(self, fleet: Fleet) -> None:
        """Drop what is known of a fleet that has retired."""
        if fleet is not self._fleets.default:
            self._memories.pop(fleet, None)

    def _serving_builds(self, fleet: Fleet) -> Sequence[str]:
        """Return the builds that have passed and have shards, or else those that had them last."""
        owners, memory = [one for one in _owners(fleet) if one.has_passed], self._memory_of(fleet)
        if owners:
            return _builds_of(owners)
        return memory.served.builds if memory.recorded is None else memory.recorded

    def tick(self) -> None:
        """Waive the checks of builds that have been accepted, or have begun to serve."""
        for session in list(self._leases.workers.values()):
            self._waive(session)
        if self._loop.time() >= self._noted_s + NOTE_S:
            self._noted_s = self._loop.time()
            for fleet in self._fleets:
                self.note_served(fleet)
                self._record_owners(fleet)

    def on_granted(self, owner: Session) -> None:
        """Withdraw the recorded builds before a worker of another build appends anything."""
        recorded = self._memory_of(owner.fleet).recorded
        if recorded and not (owner.has_passed and owner.build in recorded):
            self._record(owner.fleet, ())

    def _record_owners(self, fleet: Fleet) -> None:
        """Record the builds of the owners if they have all shards, and have passed (DC-12)."""
        owners = _owners(fleet)
        passed = sum(len(one.leases) for one in owners if one.has_passed)
        has_setting = any(one.deploy_check is not None for one in owners)
        if has_setting and passed == self._table.shard_count:
            self._record(fleet, _builds_of(owners))

    def _record(self, fleet: Fleet, builds: Sequence[str]) -> None:
        reports = self._unreadable.items()
        reported = {session.build: inputs for session, inputs in reports if session.fleet is fleet}
        self._memory_of(fleet).record({build: reported.get(build) for build in builds})

    def note_served(self, fleet: Fleet) -> None:
        """Remember the builds, code and holds of a fleet's owners, which end with their leases."""
        owners, memory = _owners(fleet), self._memory_of(fleet)
        if any(rank_of(one.deploy_check) is DeployRank.FAILED for one in owners):
            memory.note(replace(memory.served, builds=[]))
        elif sum(len(one.leases) for one in owners if one.has_passed) < self._table.shard_count:
            return
        elif any(one.deploy_check is not None for one in owners):
            holds = self._table.hold_reasons().items()
            held = held_runs({key: why for key, why in holds if self._fleet_of(key) is fleet})
            memory.note(Served(_builds_of(owners), _code_of(owners), held))
        else:
            memory.note(Served())  # No file is written for workers without the setting.

    def _fleet_of(self, held: RunKey) -> Fleet | None:
        return self._fleets.fleet_of(held[0])  # A held run is in memory.

    # ------------------------------------------------------------ surveys

    def on_survey(self, session: Session, asked: AskSurvey) -> None:
        """Begin to answer a worker's question, in place of its earlier one."""
        self._cancel(session)
        answering = self._answer(session, asked, self._loop.time())
        self._surveys[session] = self._loop.create_task(answering, name="fusee-survey")

    async def _answer(self, session: Session, asked: AskSurvey, asked_s: float) -> None:
        try:
            async with self._surveying:
                limit_s = min(asked.limit_ms / 1000, SURVEY_S_MAX) - (self._loop.time() - asked_s)
                survey = await self._survey(session, asked, limit_s)
        except RunStoreDamaged as error:
            session.send(LookUpFailed(asked.number, str(error)))
        else:
            runs = sum(len(place.runs) for place in (*survey.places, *survey.inputs))
            session.send(Surveyed(asked.number, survey), _SURVEYED_RUN_BYTES * runs)

    async def _survey(self, session: Session, asked: AskSurvey, limit_s: float) -> Survey:
        fleet, fleets, memory = session.fleet, self._fleets, self._memory_of(session.fleet)
        # The holds of an owner that has not passed may be the very faults of this build.
        others = [one for one in _owners(fleet) if one.has_passed or one.build != session.build]
        shards, count = {shard for one in others for shard in one.leases}, self._table.shard_count
        served = memory.served
        held = {
            key
            for key in self._table.hold_reasons()
            if shard_of(key[0], count) in shards or self._fleet_of(key) is not fleet
        }
        held.update(served.held)
        if others:
            served = replace(served, code=_code_of(others))
        slices, is_own = Slices(self._environment, limit_s), self._concerns(session)
        survey = await survey_of(self._table, slices, held, asked.only, is_own)
        if len(fleets.by_number) == 1:
            return survey.restricted_to(served.has_code)
        code = {one: Served(code=sorted(one.known_code()) or None) for one in fleets}
        code[fleet] = served
        return replace(
            survey.restricted_to(
                lambda name, version: code.get(fleets.home_of(name), served).has_code(name, version)
            ),
            open_runs=self._open_runs_of(fleet),
            unreadable=memory.unreadable(),
        )

    def _concerns(self, session: Session) -> Callable[[str], bool]:
        """Return the test for the workflows whose runs a worker may get (FL-10).

        Those are its own, which may be about to move here, and those that stay in its fleet.
        """
        own, fleets = {name for name, _ in session.code}, self._fleets
        others = [one for one in self._leases.eligible() if one.fleet is not session.fleet]
        taken = {name for one in others if one.has_passed for name, _ in one.code}
        return lambda name: (
            name in own or (fleets.home_of(name) is session.fleet and name not in taken)
        )

    def _cancel(self, session: Session) -> None:
        if (task := self._surveys.pop(session, None)) is not None:
            task.cancel()

    def on_ended(self, session: Session) -> None:
        """Forget a session. Call it before its leases end."""
        self._cancel(session)
        self._unreadable.pop(session, None)
        if session.leases:
            self.note_served(session.fleet)

    def close(self) -> None:
        """End the reign, after all of its sessions."""
        self._files.flush()


def _owners(fleet: Fleet) -> list[Session]:
    return [one for one in fleet.workers if one.leases]


def _builds_of(workers: list[Session]) -> list[str]:
    return sorted({one.build for one in workers if one.build})


def _code_of(workers: list[Session]) -> list[tuple[str, str]]:
    return sorted({code for one in workers for code in one.code})
