"""What a server does with its workers' messages while it is the primary.

It routes their calls, except those that it answers itself: the calls for the server, such as lists,
and some calls for a vacant shard (SV-17).
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any

import msgspec

from fusee.api import requests
from fusee.base.errors import EngineError, EngineStopped, NotPrimary, Overloaded, RunStoreDamaged
from fusee.base.fleets import DEFAULT_FLEET
from fusee.base.limits import SHARD_COUNT
from fusee.base.logging import logger
from fusee.base.version import __version__
from fusee.base.version_order import newest_versions, unordered_text
from fusee.base.worker_report import MissingCode
from fusee.engine.commands.clock import load_corrections
from fusee.engine.commands.restore_pause import load_pause
from fusee.engine.encryption.policy import has_marker, marker_groups
from fusee.engine.reports.page_types import ItemPage
from fusee.engine.runs.run_table import ENCRYPTION_MARKER, RunTable
from fusee.server import lookups
from fusee.server.census import CodeCensus
from fusee.server.connection_checks import ConnectionChecks
from fusee.server.deploy_checks import DeployChecks
from fusee.server.fleet_backlog import FleetBacklog
from fusee.server.fleets import FleetTable
from fusee.server.hangs import RecentHangs
from fusee.server.hidden_runs import ServerHiddenRuns
from fusee.server.holds import HeldRuns
from fusee.server.keys import KeyInUse
from fusee.server.leases import LeaseTable, LeaseTiming
from fusee.server.outages import Outages
from fusee.server.permits import PermitService
from fusee.server.queues import QueueService
from fusee.server.remote_code import announce_code
from fusee.server.routing import CallRouter
from fusee.server.session import Fleet, PendingCall, Session, SessionError
from fusee.server.shared_log import SharedLog
from fusee.server.slow_workers import SlowWorkers
from fusee.server.stored_calls import StoredCalls
from fusee.values.failure.encode import encode_failure
from fusee.wire import worker_messages as messages
from fusee.wire.body import body_decoder
from fusee.wire.calls import CallReply, ErrorReply
from fusee.wire.frame import BadFrame
from fusee.wire.worker_messages import (
    Answer,
    EndReason,
    HeartbeatAck,
    LookUpFailed,
    Retry,
    ServerState,
)
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.engine.projection.recovery import Recovery
lazy from fusee.runtime.parts import EngineParts

type Confirm = Callable[[Callable[[bool], object]], None]
type Handlers = dict[type, Callable[[Session, Any], None]]

LOGGER = logger("fusee.server")
_LISTED_RUN_BYTES = 50
"""The estimated size of one run in a list of active or due runs."""
_decode = body_decoder(
    requests.request_union(
        lambda traits: (
            traits.executor == "server"
            or (traits.executor == "any_worker" and not traits.is_internal)
        )
    )
)
_decode_for_run = body_decoder(
    requests.request_union(lambda traits: traits.executor == "owner_or_server")
)
_encode = msgspec.msgpack.Encoder().encode


class Reign:
    """The leases, calls and uncommitted appends of one period as the primary.

    Nothing in it outlasts that period: the next reign starts from the committed log.
    """

    def __init__(
        self,
        parts: EngineParts,
        local: LocalDispatcher,
        fold: Recovery,
        timing: LeaseTiming,
        confirm: Confirm | None,
        count_servers: Callable[[], int],
    ) -> None:
        """`confirm` asks a quorum whether this server still leads; None if it is standalone."""
        core, clock = parts.core, parts.environment.clock
        self._local = local
        self._loop = parts.loop
        self._core = core
        self._clock = clock
        self._confirm = confirm
        load_corrections(core)
        load_pause(core)
        self._census = CodeCensus(parts.loop, self._query_open_code, self._request_plan)
        self.fleets = FleetTable(core)
        self._fleets_started = 0
        self.log = SharedLog(core, self.fleets, fold, self._note_start, parts.node.stop)
        core.replace_hidden(ServerHiddenRuns(core, self.log))
        self.leases = LeaseTable(core, self.fleets, self._census, clock, timing, self)
        if parts.config.application and self.leases.application:
            self.leases.name_application(parts.config.application)
        # An empty log stays empty until a worker comes, which may need an older level (SV-16).
        self.leases.application = parts.config.application or self.leases.application
        self.outages = Outages(self.leases, clock, timing)
        self._slow_workers = SlowWorkers(self.leases, timing.lease_ns)
        self.checks = ConnectionChecks(clock, count_servers)
        self.router = CallRouter(core.table, self.log, self.leases, clock)
        self.router.answer_without_worker = self._answer_without_worker
        self.permits = PermitService(
            core, self.leases, timing, loop=parts.loop, clock=clock, guarded=parts.pump.guarded
        )
        self.queues = QueueService(core, self.leases, clock)
        self.log.on_folded = self.queues.follow
        self.is_encrypted = has_marker(core)
        """Whether the encryption marker is committed, or precedes every further append."""
        self.key = KeyInUse(core.table, clock)
        self.stored = StoredCalls(parts, self.log, self.leases, self.router, self.key)
        self._hangs = RecentHangs(core)
        self._holds = HeldRuns(core)
        self.backlog = FleetBacklog(
            parts, local, self.leases, self.router, self.stored, self._holds, self.queues
        )
        self._deploys = DeployChecks(
            parts,
            self.leases,
            self._on_eligible_changed,
            self.backlog.open_runs_of,
            is_in_group=confirm is not None,
        )
        self._heartbeats: dict[Session, int] = {}
        """The newest heartbeat of each session that waits for the next confirmation."""
        self._is_confirming = False
        self.worker_code: list[messages.Code] = []
        """The workflow versions that the workers have, sorted."""
        self._versions: dict[str, list[str]] = {}
        """The same by workflow, in the order of `code_of`."""
        self._client_handlers: Handlers = {
            messages.Heartbeat: self._on_heartbeat,
            messages.Call: self._on_call,
            messages.Forget: self._on_forget,
            messages.CertificatesChecked: self.checks.on_answer,
            messages.ServersReached: self.checks.on_reached,
        }
        self._worker_handlers: Handlers = {
            **self._client_handlers,
            messages.Append: self.log.append,
            messages.Answer: self.router.on_answer,
            messages.Retry: self.router.on_answer,
            messages.LookUp: self._on_question,
            messages.ListActive: self._on_question,
            messages.ListDue: self._on_question,
            messages.DeclarePermits: self.permits.declare,
            messages.RequestPermits: self.permits.request,
            messages.PermitsUsed: self.permits.note_started,
            messages.ReturnPermits: self.permits.take_back,
            messages.DeclareQueues: self.queues.declare,
            messages.AskPlace: self.queues.ask_place,
            messages.KeepSlot: self.queues.keep_slot,
            messages.Holds: self._holds.report,
            messages.Released: lambda session, said: self.leases.release(session, said.leases),
            messages.Leave: self._on_leave,
            messages.DeployChecked: self._deploys.on_verdict,
            messages.AskSurvey: self._deploys.on_survey,
            messages.Borrow: lambda session, asked: self.leases.borrow(session, asked.shard),
            messages.Stragglers: self.leases.stragglers.declare,
            messages.StragglersEnded: self.leases.stragglers.end,
            messages.StopStragglers: self.leases.stragglers.stop,
        }
        self._publish_code()

    def state(self) -> ServerState:
        """Return the values that all workers share."""
        core, log = self._core, self._core.log
        return ServerState(
            log.format_level,
            log.pressure,
            core.storage_full,
            core.is_paused,
            self.is_encrypted,
            self.key.key_id,
            core.corrections,
            self._fleets_started,
        )

    def begin_encryption(self) -> None:
        """Mark the directory as encrypted, because a worker has a key (EN-4)."""
        ordinal = self.log.last_ordinal(ENCRYPTION_MARKER) + 1
        self.log.append_own(ENCRYPTION_MARKER, marker_groups(self._core, ordinal))
        self.is_encrypted = True

    def handle(self, session: Session, message: messages.ToServer) -> None:
        """Act on one message. Raises `SessionError`."""
        handlers = self._worker_handlers if session.takes_shards else self._client_handlers
        handler = handlers.get(type(message))
        if handler is None:
            text = f"a client takes no shards, so it cannot send {type(message).__name__}"
            raise SessionError(EndReason.BAD_MESSAGE, text)
        handler(session, message)

    # ------------------------------------------------------------ events

    def on_admitted(self, session: Session, fleet: str) -> None:
        """Give a session the fleet that its hello names."""
        session.fleet = self.fleets.add(fleet if fleet and session.takes_shards else DEFAULT_FLEET)
        session.fleet.session_count += session.takes_shards
        self.leases.make_room(session.fleet)

    def on_ended(self, session: Session, *, has_stopped: bool) -> None:
        """Remove a session. `has_stopped` says that its worker certainly starts no more steps."""
        session.fleet.session_count -= session.takes_shards
        self._heartbeats.pop(session, None)
        self.router.on_ended(session)
        self.permits.on_ended(session)
        self.checks.remove(session)
        self._deploys.on_ended(session)
        if session.has_joined:
            self._hangs.on_ended(session)
            self.key.on_ended(session, has_stopped=has_stopped)
            self.leases.drop(session, has_stopped=has_stopped)
            self._publish_code()
            if self.fleets.is_divided and not session.fleet.workers:
                self.stored.place_again(session.fleet)

    def _on_leave(self, session: Session, message: messages.Leave) -> None:
        self._deploys.note_served(session.fleet)
        self.leases.leave(session)
        self._publish_code()

    def _on_eligible_changed(self) -> None:
        self.leases.on_workers_changed()
        self._publish_code()

    def on_granted(self, shard: int) -> None:
        """See `LeaseListener.on_granted`."""
        if (owner := self.leases.shards[shard].session) is not None:
            self._hangs.tell(owner, shard)
            self._deploys.on_granted(owner)
        self._slow_workers.on_granted()
        self.stored.send_all()
        self.queues.ask_again(shard % SHARD_COUNT)
        self.router.send_queued(shard)

    def on_released(self, session: Session, shard: int) -> None:
        """See `LeaseListener.on_released`."""
        self.router.on_released(session, shard)
        self._holds.clear(shard)

    def on_homes_changed(self) -> None:
        """See `LeaseListener.on_homes_changed`."""
        self._publish_code()
        self._fleets_started += 1
        self.stored.place_again()

    def retire(self, fleet: Fleet) -> None:
        """Forget a fleet that has no workflow, worker or lease."""
        self.router.check_queues(is_final=True)  # Some may wait under its leases.
        self.fleets.remove(fleet)
        self.fleets.record()
        self._deploys.forget(fleet)
        self.on_homes_changed()

    def _note_start(self, shard: int, code: messages.Code) -> None:
        self._census.note_start(shard, code)
        self.leases.moves.note_start(code[0])

    def after_iteration(self) -> None:
        """Do the work that all messages of one iteration share."""
        if not self.stored.is_loaded:
            self.stored.load_some()
        if self.leases.is_plan_due:
            self.leases.plan()
            self.router.check_queues()
        if self._heartbeats and not self._is_confirming:
            self._confirm_heartbeats()

    def tick(self) -> None:
        """Do the work that depends on time."""
        self.leases.request_plan()
        self._holds.forget_closed()
        for shard, code in self._holds.wanted_code():
            self._census.note_wanted(shard, code)
        self.permits.tick()
        self.queues.tick()
        self._slow_workers.tick(self._clock.monotonic_ns())
        self.outages.tick()
        self.checks.tick()
        self._deploys.tick()
        self.stored.tick()
        self.backlog.tick()

    def close(self) -> None:
        """End the reign, after all of its sessions. The recorded leases stay as they are (SV-7)."""
        self._census.set_active(False)
        self._deploys.close()
        self.backlog.close()
        self.permits.close()
        self.queues.close()
        self.stored.close()
        self.router.check_queues(is_final=True)

    def _request_plan(self) -> None:
        self.leases.request_plan()

    def _query_open_code(self) -> Awaitable[list[tuple[int, str, str]]]:
        assert self._local.search is not None, "a server has a run store"
        return self._local.search.open_code()

    def preferred_version(self, workflow: str, *, may_refuse: bool = False) -> str:
        """Return the version that the newest worker with a workflow prefers; empty without one.

        With `may_refuse`, this raises `ValueError` if the worker's versions have no order.
        """
        for worker in reversed(self.fleets.home_of(workflow).eligible()):
            versions = [version for name, version in worker.workflows if name == workflow]
            if versions:
                if len(versions) > 1 and len(newest := newest_versions(versions)) > 1:
                    LOGGER.diagnose(
                        "unordered-versions",
                        "%s",
                        unordered_text(workflow, newest, versions[-1]),
                        subject=workflow,
                        error=ValueError if may_refuse else None,
                    )
                return versions[-1]
        return self._versions.get(workflow, [""])[-1]  # Its fleet has no workers, or it moves.

    def has_code(self, code: messages.Code) -> bool:
        """Return whether a worker has a version, or a fleet without workers has had it."""
        return code[1] in self._versions.get(code[0], ())

    def missing_code(self) -> list[MissingCode]:
        """Return the workflow versions for which held runs wait."""
        home_of = self.fleets.home_of
        return [
            MissingCode(*code, count, any(code in one.code for one in home_of(code[0]).staff()))
            for code, count in sorted(self._holds.missing_code().items())
        ]

    def _publish_code(self) -> None:
        """Let lists show a run as held if no worker has its code, unless there is no worker."""
        served, search = self.fleets.served_code(), self._local.search
        self.worker_code, self._versions = sorted(served), {}
        for name, version in served:
            self._versions.setdefault(name, []).append(version)
        announce_code(self.fleets, served)
        if search is not None:
            search.code = self.worker_code if self.leases.workers else None

    # ------------------------------------------------------------ heartbeats

    def _on_heartbeat(self, session: Session, heartbeat: messages.Heartbeat) -> None:
        session.heartbeat_ns, session.blockage = self._clock.monotonic_ns(), None
        self._core.diagnostics.add_of_worker(heartbeat.diagnostics)
        if session.unread is not None and heartbeat.stamp >= session.unread[0]:
            self._slow_workers.on_echo(session, session.unread[1])
            session.unread = None
        if session.takes_shards and not session.has_joined:
            # Not at the hello, which may arrive late from a connection that the worker has given
            # up. Its end would free shards under which the worker still acts elsewhere (SV-7).
            if not heartbeat.stamp:
                raise SessionError(EndReason.BAD_MESSAGE, "a heartbeat must follow the welcome")
            session.has_joined = True
            LOGGER.info("worker %s of release %s has joined", session.name, session.version)
            self._slow_workers.on_joined(session)
            self.queues.on_joined(session)
            if self.fleets.is_divided and not session.fleet.is_staffed:
                self._fleets_started += 1
            self.leases.join(session)
            if self.fleets.is_divided and len(self.leases.workers) == 1:
                self.stored.place_again(self.fleets.default)
            self.outages.on_joined(session)
            self._publish_code()
        self._heartbeats[session] = heartbeat.number
        self._core.wake()

    def _confirm_heartbeats(self) -> None:
        """Answer the waiting heartbeats after one confirmation by a quorum (SV-13)."""
        waiting, self._heartbeats = self._heartbeats, {}
        if self._confirm is None:
            self._acknowledge(waiting, True)
            return
        self._is_confirming = True
        try:
            self._confirm(partial(self._acknowledge, waiting))
        except Overloaded:
            self._heartbeats, self._is_confirming = waiting, False  # The next iteration asks again.

    def _acknowledge(self, waiting: dict[Session, int], is_confirmed: bool) -> None:
        self._is_confirming = False
        if not is_confirmed:
            return  # The reign has ended, and its sessions end with it.
        now_us, now_ns = self._core.log.now_us(), self._clock.monotonic_ns()
        for session, number in waiting.items():
            session.stamp += 1
            session.unread = session.unread or (session.stamp, now_ns)
            session.send(HeartbeatAck(number, now_us, session.stamp))
        if self._heartbeats:
            self._core.wake()

    # ------------------------------------------------------------ look-ups and calls

    def _on_question(
        self, session: Session, asked: messages.LookUp | messages.ListActive | messages.ListDue
    ) -> None:
        table, number = self._core.table, asked.number
        try:
            if isinstance(asked, messages.LookUp):
                state = lookups.look_up(table, asked)
                self.log.note_state(asked.workflow_id, state)
                session.send(messages.Found(number, state), lookups.size_of(state))
            elif isinstance(asked, messages.ListActive):
                active = lookups.active_runs(table, asked.shards, self.fleets, session.fleet)
                session.send(messages.ActiveRuns(number, active), _LISTED_RUN_BYTES * len(active))
            else:
                due = lookups.due_runs(table, asked, self.fleets.workflows_of(session.fleet))
                session.send(messages.DueRuns(number, due), _LISTED_RUN_BYTES * len(due))
        except RunStoreDamaged as error:
            session.send(LookUpFailed(number, str(error)))

    def _on_call(self, session: Session, message: messages.Call) -> None:
        call = self.router.accept(session, message)
        if call is None:
            return
        if call.code is not None and not call.code[1]:
            # The owner chooses the version, but the shard may first have to move to it (SV-8).
            call.code = call.code[0], self.preferred_version(call.code[0])
        if call.workflow_id is not None:
            self.router.route(call)
        elif call.code is not None:
            self.router.send_to_code(call)
        else:
            self._begin_call(call, call.request)

    def _answer_without_worker(self, call: PendingCall) -> bool:
        """Begin to execute a session's call for a vacant shard, if the server can (SV-17)."""
        request = request_without_worker(self._core.table, call.request)
        if request is not None:
            self._begin_call(call, request)
        return request is not None

    def _begin_call(self, call: PendingCall, request: bytes | requests.Request[Any]) -> None:
        async def execute() -> None:
            end = await execute_call(partial(self._execute, call), request)
            if call.cancel is not None:
                self.router.finish(call, end)

        call.cancel = self._loop.create_task(execute(), name="fusee-call").cancel

    async def _execute(self, call: PendingCall, request: requests.Request[Any]) -> Any:
        """Execute a session's request here. A reader of the newest run waits for stored calls."""
        if isinstance(request, requests.ReadItemsRequest) and not (
            request.ordinal or request.after
        ):
            try:
                async with asyncio.timeout(request.wait_ms and request.wait_ms / 1000):
                    await self.stored.wait_for_earlier(call, request.workflow_id)
            except TimeoutError:
                return ItemPage(0, 0)
        return await self._local.call(request)

    def _on_forget(self, session: Session, message: messages.Forget) -> None:
        with suppress(KeyError):  # The answer may be on its way.
            self.router.forget(session.calls[message.number])


# ---------------------------------------------------------------- calls that the server answers


def can_read(table: RunTable, request: requests.Request[Any]) -> bool:
    """Return whether the committed records answer a request, without the run's code."""
    if isinstance(request, requests.ResultRequest):
        if request.is_next:
            return False
        find = table.find if request.is_exact else table.follow
        run = find(request.workflow_id, request.ordinal)
        return run is None or run.closed_status is not None
    return request.traits.executor == "owner_or_server" and not request.changes


def request_without_worker(table: RunTable, encoded: bytes) -> requests.Request[Any] | None:
    """Return the request of a call for a vacant shard, if the server can answer it now."""
    try:
        request: requests.Request[Any] = _decode_for_run(encoded)
        if request.changes or can_read(table, request):
            return request
    except BadFrame, RunStoreDamaged:
        pass  # The call waits for a worker.
    return None


async def execute_call(
    execute: Callable[[requests.Request[Any]], Awaitable[Any]], sent: bytes | requests.Request[Any]
) -> Answer | Retry:
    """Execute a request, and return its end. The router gives that the call's number."""
    reply: CallReply
    try:
        request = _request_of(sent) if isinstance(sent, bytes) else sent
        reply = request.answer_of(await execute(request))
    except NotPrimary, EngineStopped:
        return Retry(1, True, "the server is no longer the primary")
    except Exception as error:
        reply = ErrorReply(encode_failure(error.with_traceback(None)))
    return Answer(1, _encode(reply))


def _request_of(encoded: bytes) -> requests.Request[Any]:
    try:
        request: requests.Request[Any] = _decode(encoded)
    except BadFrame as error:
        text = f"the server, release {__version__}, does not execute this call itself: {error}"
        raise EngineError(text) from None
    return request
