"""Check that a build can continue the open runs and schedules (DC-1 to DC-6, DC-14 to DC-16).

    checking ──> passed
        ├──────> failed ──its failed runs have ended──> another check
        └──it has replayed none of the runs──> another check

The same check serves a standalone engine, a replica and a worker. Each has its own `RunSource`.
"""

import asyncio
import sqlite3
from collections.abc import Callable, Collection, Iterator
from itertools import zip_longest
from typing import Protocol

from msgspec.structs import replace

from fusee.base.checksum import hash128
from fusee.base.deploy_verdict import (
    FAILED_RUNS_NAMED_MAX,
    FAULT_CHARS_MAX,
    FAULTS_NAMED_MAX,
    UNREADABLE_MAX,
    DeployFault,
    DeployState,
    DeployVerdict,
)
from fusee.base.errors import FuseeError, RunStoreDamaged
from fusee.base.limits import SHARD_COUNT
from fusee.base.logging import logger
from fusee.engine.encryption.policy import hold_text_without_data
from fusee.engine.program import detailed
from fusee.engine.runs.inherited_signals import lacks_signals
from fusee.engine.runs.reserved_ids import is_schedule
from fusee.engine.runs.run_index import NothingStored, StoredRun
from fusee.engine.runs.run_state import Hold, RunState
from fusee.engine.runs.run_table import DamagedTable, RunTable
from fusee.engine.turns.accepted_inputs import UNREADABLE_INPUT
from fusee.record.encryption.turns import TurnCodec
from fusee.record.schedules import SCHEDULE_ID_PREFIX, SCHEDULE_WORKFLOW
from fusee.replay.runs import NOT_THE_CODE, Replay, ReplayOptions
from fusee.replay.slices import Slices
lazy from fusee.base.run_survey import Place, RunKey, ScheduledCode, Survey
lazy from fusee.io.host.environment import Environment
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.sdk.registry import Registry

LOGGER = logger("fusee.deploy_check")
RETRY_S = 1.0
"""The pause after a source has failed, as in a failover."""
REPEAT_S_MIN = 5.0
REPEAT_FACTOR = 4
"""After a failed check, the pause is this many times as long as the check took."""
SURVEYS_MAX = 3
"""How often one check surveys the runs if all that it has sampled have ended meanwhile."""
_LATE = "it has finished no replay within deploy_check_timeout"
_CANNOT_DECODE = ("decode", detailed("diagnostic", UNREADABLE_INPUT))
_SOURCE_ERRORS = (FuseeError, DamagedTable, sqlite3.Error)


class RunSource(Protocol):
    """Gives a check the open runs. Both methods may raise `FuseeError`, and are then repeated."""

    async def survey(self, limit_s: float, only: Collection[RunKey] = ()) -> Survey:
        """Return a survey of the runs that the serving build does not hold; see `survey_of`."""
        ...

    async def read(self, key: RunKey) -> StoredRun | None:
        """Return a copy of a run, or None if it is gone."""
        ...


class _Copies(NothingStored):
    """The index of a table that has only the run that is replayed, and perhaps earlier ones."""

    def __init__(self, run: StoredRun) -> None:
        self.runs = [run]

    def last_ordinal(self, workflow_id: str) -> int:
        return self.runs[0].ordinal if workflow_id == self.runs[0].workflow_id else 0

    def find(self, workflow_id: str, ordinal: int | None = None) -> StoredRun | None:
        wanted = workflow_id, ordinal or self.runs[0].ordinal
        return next((one for one in self.runs if (one.workflow_id, one.ordinal) == wanted), None)


class _Findings:
    """What one pass over a survey has found so far."""

    def __init__(self, survey: Survey) -> None:
        self.survey = survey
        self.places = [*survey.places, *survey.inputs]
        """A place's number is its index here. The verdict counts only the sample's places."""
        self.replayed: set[RunKey] = set()
        self.has_all_inputs = survey.has_all_inputs
        self.unreadable_before = frozenset(survey.unreadable)
        self.unreadable: dict[RunKey, int] = {}
        """The fingerprints of the inputs that this build cannot decode."""
        self.checked_runs = self.failures = 0
        self.checked_places: set[int] = set()
        self.checked_code: set[tuple[str, str]] = set()
        self.gone: set[RunKey] = set()
        """The surveyed runs that have ended meanwhile."""
        self.omissions: dict[bool, str] = {}
        """Why a run was left out that counts. The key says whether it is a schedule's own."""
        self.failed: list[RunKey] = []
        self.faults: dict[object, DeployFault] = {}

    @property
    def has_evidence(self) -> bool:
        """Whether the application's code has been tried. A schedule's own run is Fusee's code."""
        has_replayed = any(workflow != SCHEDULE_WORKFLOW for workflow, _ in self.checked_code)
        return has_replayed or bool(self.failures)

    def omit(self, place: int, why: str) -> None:
        self.has_all_inputs &= place < len(self.survey.places)
        self.omissions[self.places[place].workflow == SCHEDULE_WORKFLOW] = why

    def verdict(self, build: str | None) -> DeployVerdict:
        waits_for = ""
        if not self.has_evidence:
            of_schedules = "" if self.checked_runs else self.omissions.get(True, "")
            waits_for = self.omissions.get(False, of_schedules)
        passed = DeployState.CHECKING if waits_for else DeployState.PASSED
        return DeployVerdict(
            DeployState.FAILED if self.failures else passed,
            build,
            max(self.survey.open_runs, self.checked_runs),
            self.checked_runs,
            sum(not self.gone.issuperset(one.runs) for one in self.survey.places),
            sum(nth < len(self.survey.places) for nth in self.checked_places),
            self.failures,
            tuple(map(_text_of, self.failed)),
            tuple(self.faults.values()),
            waits_for,
            has_skipped_inputs=not (self.has_all_inputs or self.failures or waits_for),
        )

    def add(self, place: object, fault: DeployFault) -> None:
        self.failures += 1
        if len(self.faults) < FAULTS_NAMED_MAX:
            self.faults.setdefault(place, replace(fault, text=fault.text[:FAULT_CHARS_MAX]))


class DeployCheck:
    """The check of one process. Use it on the engine's loop; any thread may read `verdict`."""

    def __init__(
        self,
        registry: Registry,
        options: ReplayOptions,
        environment: Environment,
        cipher: Cipher | None,
        limit_s: float,
    ) -> None:
        self.build = options.build
        self.verdict = DeployVerdict(DeployState.CHECKING, self.build)
        self.unreadable: list[int] | None = None
        """The fingerprints of the inputs that the build cannot decode although it counts as passed.
        None if this process has not looked (DC-16)."""
        self.on_verdict: Callable[[DeployVerdict], None] = lambda verdict: None
        self._registry = registry
        self._options = options
        self.environment = environment
        self._codec = TurnCodec(cipher)
        self._limit_s = limit_s
        self._failed: list[RunKey] = []
        self._fingerprints: dict[RunKey, int] = {}
        """Those of the inputs that the last check could not decode."""
        self._took_s = 0.0

    def waive(self, state: DeployState) -> None:
        """Let the build pass without the check. What a check has found stays in the verdict."""
        if self.verdict.rank:
            self._conclude(replace(self.verdict, state=state, waits_for=""))

    def explain(self, waits_for: str) -> None:
        """Say in the verdict why the check has not finished, unless it has."""
        if self.verdict.state is DeployState.CHECKING and self.verdict.waits_for != waits_for:
            self.verdict = replace(self.verdict, waits_for=waits_for)
            self.on_verdict(self.verdict)

    async def until_passed(self, source: RunSource) -> None:
        """Check, and after a failure check again whenever the result may have changed (DC-6)."""
        while self.verdict.rank:
            try:
                if self.verdict.state is DeployState.FAILED:
                    await self._wait_for_change(source)
                await self.check(source)
                if self.verdict.state is DeployState.CHECKING:
                    await self._pause()
            except _SOURCE_ERRORS as error:
                LOGGER.info("the deploy check cannot read the runs, and tries again: %s", error)
                self.explain(unreadable_text(error))
                await asyncio.sleep(RETRY_S)

    async def find_unreadable(self, source: RunSource) -> None:
        """Find the inputs that an accepted build cannot decode, so that they fail no later one."""
        slices = Slices(self.environment, self._limit_s)
        while self.verdict.state is DeployState.ACCEPTED and self.unreadable is None:
            try:
                found = await self._check_survey(source, is_bounded=True)
                self.unreadable = list(found.unreadable.values())[:UNREADABLE_MAX]
            except _SOURCE_ERRORS as error:
                if slices.is_late or isinstance(error, RunStoreDamaged):
                    return
                await asyncio.sleep(RETRY_S)

    async def _pause(self) -> None:
        await asyncio.sleep(max(REPEAT_S_MIN, 0 if self._failed else REPEAT_FACTOR * self._took_s))

    async def _wait_for_change(self, source: RunSource) -> None:
        """A repeated replay of the same runs could let nondeterministic code pass by chance."""
        await self._pause()
        while self._failed:
            survey = await source.survey(0.0, self._failed)
            runs = (key for place in survey.places for key in place.runs)
            if all(self._fingerprints.get(key) in survey.unreadable for key in runs):
                return
            await asyncio.sleep(REPEAT_S_MIN)

    async def check(self, source: RunSource, *, is_bounded: bool = False) -> None:
        """Check once, and set the verdict. Without evidence, that is still `CHECKING` (DC-14).

        The time limit spares the first replay of each workflow version, unless `is_bounded`.
        """
        time = asyncio.get_running_loop().time
        began_s = time()
        found = await self._check_survey(source, is_bounded=is_bounded)
        for _ in range(SURVEYS_MAX - 1):
            if found.gone and not (found.has_evidence or found.omissions):
                found = await self._check_survey(source, is_bounded=is_bounded)
        self._failed, self._took_s = found.failed, time() - began_s
        self._fingerprints = found.unreadable
        if self.verdict.rank:  # Otherwise the check was waived meanwhile.
            if not (verdict := found.verdict(self.build)).rank:
                self.unreadable = list(found.unreadable.values())[:UNREADABLE_MAX]
            self._conclude(verdict)

    async def _check_survey(self, source: RunSource, *, is_bounded: bool) -> _Findings:
        """The survey gets half of the time. If it takes longer, the replays keep their half."""
        time = asyncio.get_running_loop().time
        began_s, half_s = time(), self._limit_s / 2
        found = _Findings(survey := await source.survey(half_s))
        slices = Slices(self.environment, self._limit_s - min(time() - began_s, half_s))
        for schedule in survey.schedules:
            self._warn_if_without_code(schedule)
        for nth, key, lacks_code in self._in_order(survey.places):
            code = survey.places[nth].workflow, survey.places[nth].version
            has_limit = is_bounded or code in found.checked_code
            if slices.is_late and has_limit and not lacks_code:
                found.omit(nth, _LATE)
                continue
            await slices.next_piece()
            await self._check_run(source, key, nth, slices, found, has_limit=has_limit)
        if not found.failures or self.verdict.state is DeployState.ACCEPTED:
            await self._check_inputs(source, slices, found)
        return found

    async def _check_inputs(self, source: RunSource, slices: Slices, found: _Findings) -> None:
        """Replay the other runs with inputs. A changed type may refuse only one value (DC-15)."""
        for nth, place in enumerate(found.survey.inputs, start=len(found.survey.places)):
            for key in [one for one in place.runs if one not in found.replayed]:
                if slices.is_late:
                    found.has_all_inputs = False
                    return
                await slices.next_piece()
                await self._check_run(source, key, nth, slices, found, has_limit=True)

    def _in_order(self, places: list[Place]) -> Iterator[tuple[int, RunKey, bool]]:
        """Yield one run of each place, then a second one, and so on, with the place's number.

        Runs without code come first. The flag marks the first of each such place.
        """
        numbers = range(len(places))
        lacks = [self._registry.find(one.workflow, one.version) is None for one in places]
        order = sorted(numbers, key=lambda nth: not lacks[nth])
        for depth, keys in enumerate(zip_longest(*(places[nth].runs for nth in order))):
            for nth, key in zip(order, keys, strict=True):
                if key is not None:
                    yield nth, key, lacks[nth] and not depth

    def _warn_if_without_code(self, needed: ScheduledCode) -> None:
        """It is no fault, because a release that removes a job may delete its schedule itself."""
        versions = self._registry.versions(needed.workflow)
        if not (versions and needed.version in (None, *versions)):
            LOGGER.diagnose(
                "schedule-without-code",
                "schedule %s starts %s, which this build does not register",
                needed.schedule,
                needed.workflow + ("" if needed.version is None else f"@{needed.version}"),
                subject=needed.schedule,
            )

    async def _check_run(
        self,
        source: RunSource,
        key: RunKey,
        place: int,
        slices: Slices,
        found: _Findings,
        *,
        has_limit: bool,
    ) -> None:
        try:
            copy = await self._copy_of(source, key)
        except RunStoreDamaged as error:
            found.omit(place, unreadable_text(error))
            return
        if copy is None:
            found.gone.add(key)
            return
        table, run = copy
        options = replace(self._options, corrections=found.survey.corrections)
        replay = Replay(self._registry, table, options, self.environment)
        try:
            is_done, held = await _replay(replay, run, slices, has_limit=has_limit)
        except Exception as error:  # It is Fusee's own, and proves nothing about the build.
            LOGGER.diagnose(
                "deploy-check-incomplete",
                "the deploy check leaves out run %s, whose replay has raised %s",
                run.key,
                type(error).__name__ if self._codec.cipher else repr(error),
            )
            found.omit(place, f"its replays have raised {type(error).__name__}")
            return
        if not is_done:
            found.omit(place, _LATE)
            return
        found.replayed.add(key)
        if held is not None and held.reason in NOT_THE_CODE:
            return
        if held is not None and held.reason in _CANNOT_DECODE:
            found.unreadable[key] = self._fingerprint(run, replay.scheduled_input)
            if found.unreadable[key] in found.unreadable_before:
                return
        surveyed = found.places[place]
        found.checked_runs += 1
        found.checked_code.add((surveyed.workflow, surveyed.version))
        found.checked_places.add(place)
        if held is not None:
            found.add(place, self._fault_of_run(run, held, replay.source))
            if len(found.failed) < FAILED_RUNS_NAMED_MAX:
                found.failed.append(key)

    def _fingerprint(self, run: RunState, scheduled_input: bytes) -> int:
        """Identify an input by its run. That of a schedule outlasts the run, and can be replaced.

        The log has the fingerprint in the clear, so of an encrypted value only the length counts.
        """
        name = run.workflow_id if is_schedule(run) else run.key
        value = scheduled_input if self._codec.cipher is None else b"%d" % len(scheduled_input)
        return int.from_bytes(hash128(name.encode(), b"\0", value)[:8], signed=True)

    def _fault_of_run(self, run: RunState, held: Hold, source: str) -> DeployFault:
        subject, is_secret = f"run {run.key}", self._codec.cipher is not None
        text = _without_data(held, source) if is_secret else held.text
        if is_schedule(run):
            subject = f"schedule {run.workflow_id.removeprefix(SCHEDULE_ID_PREFIX)}"
            if is_secret and held.reason == "decode":
                text = "its workflow cannot decode the input that it stores"
        # The text of a hold says that the run waits, but another build is still serving it.
        text = "\n".join(line for line in text.split("\n") if not line.startswith("  held: "))
        return DeployFault(subject, held.reason, text)

    async def _copy_of(self, source: RunSource, key: RunKey) -> tuple[RunTable, RunState] | None:
        """Return an open run in a table of its own, which takes whatever its replay appends."""
        stored = await source.read(key)
        if stored is None or stored.closed_status is not None:
            return None
        table = RunTable(SHARD_COUNT, copies := _Copies(stored))
        table.codec = self._codec
        run = table.find(*key)
        assert isinstance(run, RunState), "it is open"
        if run.continues is not None and lacks_signals(run):
            for ordinal in run.continues.needed_runs(run.ordinal):  # They have the rest (CN-3).
                copies.runs += filter(None, [await source.read((key[0], ordinal))])
        return table, run

    def _conclude(self, verdict: DeployVerdict) -> None:
        before, self.verdict = self.verdict, verdict
        build = f"build {verdict.build}" if verdict.build else "this build"
        if verdict.state is DeployState.CHECKING:
            if verdict.waits_for != before.waits_for:
                LOGGER.diagnose("deploy-check-incomplete", "%s %s", build, verdict.outcome)
        elif verdict.state is not DeployState.FAILED:
            LOGGER.info("this process %s", verdict.outcome)
        elif verdict.faults != before.faults:
            advice = verdict.advice.replace("\n", "\n  ")
            LOGGER.diagnose("deploy-check-failed", "%s %s\n  %s", build, verdict.outcome, advice)
        self.on_verdict(verdict)


def unreadable_text(error: Exception) -> str:
    """Return a `DeployVerdict.waits_for`. It omits the error's message, which may name a run."""
    return f"it cannot read the runs ({type(error).__name__})"


async def _replay(
    replay: Replay, run: RunState, slices: Slices, *, has_limit: bool
) -> tuple[bool, Hold | None]:
    """Replay a run in slices. Return whether there was enough time, and the difference."""
    turns = replay.turns_of(run)
    try:
        while True:
            with replay.hooks():
                next(turns)
                while slices.has_room():
                    next(turns)
            if has_limit and slices.is_late and run.program is not None:
                return False, None
            await slices.pause()
    except StopIteration as end:
        held: Hold | None = end.value
        return True, held
    finally:
        with replay.hooks():
            turns.close()


def _without_data(held: Hold, source: str) -> str:
    """Return a text that quotes no value: a status and a log need no key (EN-6)."""
    text = hold_text_without_data(held)
    if text == held.text:
        return text
    where = f"the code differs at {source}, and " if source else ""
    return f"{where}the details may contain encrypted data; `fusee replay` with the key prints them"


def _text_of(key: RunKey) -> str:
    return f"{key[0]}/{key[1]}"
