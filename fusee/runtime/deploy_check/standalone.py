"""The deploy check of a standalone engine, which refuses to open after a failure (DC-7)."""

import asyncio
from collections.abc import Collection
from contextvars import Context

from msgspec.structs import replace

from fusee.base.deploy_verdict import DeployState, DeployVerdict
from fusee.base.errors import DirectoryRefused, RunStoreDamaged
from fusee.base.logging import logger
from fusee.replay.deploy_check import DeployCheck, unreadable_text
from fusee.replay.deploy_files import DeployFiles, Served, held_runs
from fusee.replay.slices import Slices
from fusee.replay.survey import stored_run, survey_of
from fusee.runtime.service import Service
lazy from fusee.base.run_survey import RunKey, Survey
lazy from fusee.engine.runs.run_index import StoredRun
lazy from fusee.engine.runs.run_table import RunTable
lazy from fusee.engine.scheduler import RunScheduler
lazy from fusee.io.host.environment import Environment

LOGGER = logger("fusee")
NOTE_S = 1.0
"""How often a change of the held runs is written down."""


class _Directory:
    """The `RunSource` of a directory. The last engine has noted which runs it held."""

    def __init__(self, table: RunTable, served: Served, environment: Environment) -> None:
        self._table = table
        self._served = served
        self._environment = environment

    async def survey(self, limit_s: float, only: Collection[RunKey] = ()) -> Survey:
        slices, served = Slices(self._environment, limit_s), self._served
        found = await survey_of(self._table, slices, set(served.held), only)
        return found.restricted_to(served.has_code)

    async def read(self, key: RunKey) -> StoredRun | None:
        return stored_run(self._table, key)


async def check_or_refuse(check: DeployCheck, table: RunTable, files: DeployFiles) -> None:
    """Raise `DirectoryRefused` if the build cannot continue the runs of a recovered table.

    If the time limit leaves the check without evidence, `ServedService` goes on with it (DC-14).
    """
    source = _Directory(table, files.served, check.environment)
    if check.build in files.served.builds:
        check.waive(DeployState.SKIPPED)
    elif files.is_accepted(check.build):
        check.waive(DeployState.ACCEPTED)
        await check.find_unreadable(source)
    else:
        try:
            await check.check(source, is_bounded=True)
        except RunStoreDamaged as error:  # That must not keep an engine from opening.
            LOGGER.diagnose("deploy-check-incomplete", "the deploy check must wait: %s", error)
            check.explain(unreadable_text(error))
    if (verdict := check.verdict).state is DeployState.FAILED:
        advice = verdict.advice.replace("\n", "\n  ")
        raise DirectoryRefused(
            f"this build {verdict.outcome}, so the engine does not open. Nothing was run or"
            f" upgraded\n  {advice}"
        )


class ServedService(Service):
    """Notes this engine's build, code and held runs for the next check, once it has passed."""

    def __init__(
        self,
        check: DeployCheck,
        scheduler: RunScheduler,
        files: DeployFiles,
        code: list[tuple[str, str]],
        loop: asyncio.AbstractEventLoop,
    ) -> None:
        self._check = check
        self._scheduler = scheduler
        self._files = files
        self._code = code
        self._loop = loop
        self._timer: asyncio.TimerHandle | None = None
        self._tasks: list[asyncio.Task[None]] = []

    def start(self) -> None:
        """Note the build before it runs anything. The earlier holds stay until it knows its own."""
        check, files = self._check, self._files
        self._note_build(check.verdict)
        files.flush()
        if check.verdict.rank:
            check.on_verdict = self._note_build
            source = _Directory(self._scheduler.core.table, files.served, check.environment)
            self._tasks = [
                self._loop.create_task(work, context=Context())
                for work in (check.until_passed(source), self._await_acceptance())
            ]

    async def _await_acceptance(self) -> None:
        while self._check.verdict.rank:
            await asyncio.sleep(NOTE_S)
            if self._files.is_accepted(self._check.build):
                self._check.waive(DeployState.ACCEPTED)

    def _note_build(self, verdict: DeployVerdict) -> None:
        files, builds = self._files, [] if verdict.build is None else [verdict.build]
        if verdict.rank:
            files.note_served(replace(files.served, builds=[]))
        else:
            files.note_served(Served(builds, self._code, files.served.held))

    def tick(self) -> None:
        if self._timer is None:
            self._timer = self._loop.call_later(NOTE_S, self._note)

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        for task in self._tasks:
            task.cancel()
        self._note()
        self._files.flush()

    async def wait_closed(self) -> None:
        if self._tasks:
            await asyncio.wait(self._tasks)

    def _note(self) -> None:
        self._timer = None
        if self._check.verdict.rank:
            return  # Its holds may be its own faults (DC-3).
        scheduler, served = self._scheduler, self._files.served
        held = held_runs(scheduler.core.table.hold_reasons())
        # An engine that ends in its takeover has not replayed all the runs that it would hold.
        if scheduler.takeover is not None or not scheduler.core.reign_began_us:
            held = held_runs(dict.fromkeys([*served.held, *held], ""))
        self._files.note_served(replace(served, held=held))
