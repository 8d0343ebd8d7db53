"""The deploy check of a worker, on journals that it reads from its server (DC-10)."""

import asyncio
from collections.abc import Callable, Collection
from contextvars import Context

from fusee.base.deploy_verdict import DeployState, DeployVerdict
from fusee.base.logging import logger
from fusee.engine.runs.run_index import StoredRun
from fusee.record.kinds import Status
from fusee.wire.worker_messages import AskSurvey, DeployChecked, Found, LookUp, Surveyed, WaiveCheck
lazy from fusee.base.run_survey import RunKey, Survey
lazy from fusee.replay.deploy_check import DeployCheck
lazy from fusee.worker.link import ServerLink
lazy from fusee.worker.run_index import RemoteIndex

LOGGER = logger("fusee.worker")


class WorkerCheck:
    """Runs the check while there is a session, and reports to the server. It is a `RunSource`."""

    def __init__(
        self,
        check: DeployCheck,
        link: ServerLink,
        index: RemoteIndex,
        on_passed: Callable[[], None],
    ) -> None:
        self._check = check
        self._link = link
        self._index = index
        self._on_passed = on_passed
        self._task: asyncio.Task[None] | None = None
        self._has_had_session = False
        check.on_verdict = self._report

    @property
    def has_passed(self) -> bool:
        """Whether the worker may get work although others could take it."""
        return not self._check.verdict.rank

    @property
    def is_checking(self) -> bool:
        """Whether there is no verdict yet."""
        return self._check.verdict.state is DeployState.CHECKING

    def begin_session(self) -> None:
        """Report the verdict, and go on checking. Call it before the first heartbeat."""
        self._has_had_session = True
        self._report(self._check.verdict)
        self._resume()

    def _resume(self) -> None:
        if self._has_had_session:
            work = self._find_unreadable() if self.has_passed else self._check.until_passed(self)
            self._task = asyncio.create_task(work, context=Context())

    async def _find_unreadable(self) -> None:
        await self._check.find_unreadable(self)
        if self._check.unreadable:
            self._send()

    def end_session(self) -> None:
        """Stop checking. The verdict stays, and the next session begins another check."""
        if self._task is not None:
            self._task.cancel()
            self._task = None

    def on_waived(self, waiver: WaiveCheck) -> None:
        """Pass without the check."""
        self.end_session()
        self._check.waive(DeployState.ACCEPTED if waiver.is_accepted else DeployState.SKIPPED)
        self._resume()

    def _report(self, verdict: DeployVerdict) -> None:
        if not verdict.rank:
            self._on_passed()
        if self._has_had_session:
            self._send()

    def _send(self) -> None:
        self._link.send(DeployChecked(self._check.verdict, self._check.unreadable))

    async def survey(self, limit_s: float, only: Collection[RunKey] = ()) -> Survey:
        """See `RunSource.survey`."""
        answer: Surveyed = await self._index.ask(
            lambda number: AskSurvey(number, round(limit_s * 1000), list(only))
        )
        return answer.survey

    async def read(self, key: RunKey) -> StoredRun | None:
        """See `RunSource.read`."""
        found: Found = await self._index.ask(lambda number: LookUp(number, *key))
        run = found.state.run
        if run is None or run.ordinal != key[1]:
            return None
        status = Status(run.status) if run.status else None
        return StoredRun(*key, run.workflow, status, run.journal, run.streams)
