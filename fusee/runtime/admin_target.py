"""Answer the requests of the `fusee` command."""

import os
from typing import cast

from fusee.admin.handler import answer_request, encode_answer
from fusee.admin.messages import (
    CompactStore,
    OwnerInfo,
    Progress,
    Refusal,
    RefusalKind,
    TrimLog,
    decode_request,
)
from fusee.api.requests import (
    CheckStartRequest,
    CodeTypesRequest,
    Request,
    StartRequest,
)
from fusee.base.errors import EngineError, Overloaded, UpgradeRequired
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.version import __version__
from fusee.client.actor import log_action
from fusee.client.start_check import KnownCode, OtherWorkers, check_arguments, check_start
from fusee.engine.encryption.policy import is_confidential
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.runtime.backends.interface import BackendKind, WorkerHost
from fusee.wire.frame import BadFrame
lazy from fusee.client.code_types import code_types
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.runtime.lifecycle import Runtime
lazy from fusee.runtime.store_sync.upkeep import StoreUpkeep


class OwnerTarget:
    """Implements `admin.handler.AdminTarget`: all calls go through the engine's client."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime = runtime

    @property
    def cipher(self) -> Cipher | None:
        """See `AdminTarget.cipher`."""
        return self._runtime.cipher

    @property
    def is_confidential(self) -> bool:
        """See `AdminTarget.is_confidential`."""
        return is_confidential(self._runtime.core)

    @property
    def is_server(self) -> bool:
        """See `AdminTarget.is_server`."""
        return self._runtime.backend.kind is BackendKind.SERVER

    def check_usable(self) -> None:
        """Raise `EngineStopped` once the engine takes no calls."""
        self._runtime.check_usable()

    def info(self) -> OwnerInfo:
        """Return the owning process, its workflows, and its numbers of open and held runs."""
        runtime = self._runtime
        runtime.check_space()
        archive = runtime.archive_measurements
        open_runs, guard = runtime.core.table.open_runs(), runtime.core.crash_guard
        server = runtime.backend if isinstance(runtime.backend, WorkerHost) else None
        code = runtime.registry.code if server is None else server.worker_code()
        upkeep = None if runtime.feeder is None else runtime.feeder.upkeep
        # The store is on the log's disk, and a read that hangs would block the loop.
        upkeep = None if runtime.backend.is_disk_hung() else upkeep
        return OwnerInfo(
            pid=os.getpid(),
            version=__version__,
            workflows=sorted(
                f"{name}@{version}" for name, version in code if name != SCHEDULE_WORKFLOW
            ),
            open_runs=runtime.core.table.open_count,
            held_runs=sum(run.held is not None for run in open_runs),
            format_level=self.format_level,
            workers=None if server is None else server.report_workers(),
            is_confidential=self.is_confidential,
            readable_level=NEWEST_LEVEL,
            is_paused=runtime.core.is_paused,
            time_ahead_us=runtime.core.log.ahead_us(),
            ignored_jump_us=runtime.core.log.ignored_jump_us(),
            stall_suspects=0 if guard is None else guard.stall_suspects,
            deadlocks=[] if runtime.core.queues is None else [*runtime.core.queues.deadlocks()],
            has_left_calls=runtime.core.has_left_calls,
            is_storage_full=runtime.core.storage_full,
            is_disk_hung=runtime.backend.is_disk_hung(),
            backup_failing_s=0.0 if archive is None else archive.failing_s,
            backup_error=runtime.archive_error,
            backup_loss_age_s=None if archive is None else archive.loss_age_s,
            certificates=runtime.port_certificates(),
            deploy_check=runtime.deploy_verdict,
            build=runtime.core.build if server is None else None,
            store=None if upkeep is None else upkeep.usage(),
            pools=runtime.pool_usage(),
        )

    def finalize_upgrade(self) -> None:
        """See `AdminTarget.finalize_upgrade`."""
        backend = self._runtime.backend
        if not isinstance(backend, WorkerHost):
            raise UpgradeRequired("only a standalone server has an upgrade to finalize")
        backend.finalize_upgrade()

    def accept_build(self, build: str, by: str) -> None:
        """See `AdminTarget.accept_build`."""
        try:
            self._runtime.deploy_files().accept(build)
        except OSError as error:
            raise EngineError(
                f"the acceptance cannot be stored: {error}; check the disk"
            ) from error
        log_action(f"accepted the build {build!r}", by, "")

    def compact_store(self, request: CompactStore) -> Progress:
        """See `AdminTarget.compact_store`."""
        upkeep = self._upkeep()
        if upkeep.compact(request.id, max(request.op, self._runtime.core.log.committed_op)):
            log_action("begun to compact the run store", request.by, "")
        compactor = upkeep.compactor
        if not compactor.is_running:
            return Progress(True, compactor.error, store=upkeep.usage())
        readers = "a reader of the run store, such as the upload of a base"
        return Progress(False, waits_for=readers if compactor.waits_for_readers else "")

    def trim_log(self, request: TrimLog) -> Progress:
        """See `AdminTarget.trim_log`."""
        runtime, upkeep = self._runtime, self._upkeep()
        if upkeep.trim_log(request.id):
            log_action("begun to trim the log", request.by, "")
        runtime.check_space()  # An idle standalone engine maintains its log only on this call.
        runtime.refresh_archive_head()
        waits_for = ""
        if runtime.archive_error:
            waits_for = f"the backup, which needs the log and fails: {runtime.archive_error}"
        elif runtime.core.storage_full:
            waits_for = "free space on its disk"
        return Progress(not upkeep.full_trim.is_pending, waits_for=waits_for)

    def _upkeep(self) -> StoreUpkeep:
        feeder = self._runtime.feeder
        if feeder is None or feeder.upkeep is None:
            raise Overloaded("this process has no run store on its disk now; try again later")
        return feeder.upkeep

    @property
    def format_level(self) -> int:
        """See `Caller.format_level`."""
        return self._runtime.client.format_level

    async def call[R](self, request: Request[R]) -> R:
        """Execute a request, on the primary if this engine is a backup."""
        sent = cast("object", request)  # Narrowing `request` itself would lose its result type.
        if isinstance(sent, StartRequest):
            checked = check_start(self._known_code(), sent, is_plain_json=True, executor=None)
            request = cast("Request[R]", await checked)
        elif isinstance(sent, CheckStartRequest) and (code := self._known_code()) is not None:
            return cast("R", await check_arguments(code, sent))
        elif (
            isinstance(sent, CodeTypesRequest) and (code := self._known_code()) and not code.others
        ):
            return cast("R", code_types(code.registry))
        return await self._runtime.client.call(request)

    async def answer(self, body: bytes) -> bytes:
        """Answer an encoded request that has come over the network."""
        try:
            request = decode_request(body)
        except BadFrame as bad:
            return encode_answer(Refusal(RefusalKind.BAD_FRAME, str(bad)))
        return encode_answer(await answer_request(self, request))

    def _known_code(self) -> KnownCode | None:
        runtime = self._runtime
        kind = runtime.backend.kind
        if not kind.runs_workflows:
            return None
        others = OtherWorkers(runtime.remote_versions, runtime.client) if kind.uses_server else None
        accepts_unknown = runtime.config.accept_unknown_workflows
        return KnownCode(runtime.core, runtime.registry, accepts_unknown, others)
