"""Answer operators' requests to a member of a group, on the node's thread.

A request that names another view than the current one is refused, because the operator based it on
an outdated state of the group (AD-5).
"""

from fusee.base.copy_progress import CopyPhase, CopyProgress
from fusee.node.addresses import ReplicaAddresses
from fusee.node.admin.reconfig import ReconfigRequests
from fusee.node.admin.request_bridge import RequestBridge
from fusee.vr import log_selection
from fusee.wire.admin_messages import (
    Answer,
    BecomeLearner,
    BlockingBatch,
    CreateGroup,
    Drain,
    GetStatus,
    GetViewHistory,
    GiveUp,
    GroupCreated,
    Grow,
    HandOver,
    LeaveView,
    MemberBatchState,
    NoteOperator,
    OperationStarted,
    PeerReport,
    Question,
    RaiseLevel,
    Redirect,
    Replace,
    RequestRefusal,
    RequestRefusalReason,
    Reserve,
    Reserved,
    RunsRequest,
    SetAddresses,
    Shrink,
    StatusReply,
    ViewBegun,
    ViewHistoryReply,
)
from fusee.wire.hello import TEXT_MAX, LocalIdentity, in_epoch
lazy from fusee.io.net.tls import Tls
lazy from fusee.log.superblock import Member, Origin
lazy from fusee.node.admin.handover import HandoverBridge
lazy from fusee.node.group_node import GroupNode
lazy from fusee.vr.state import ReplicaState
lazy from fusee.vr.status import PeerStatus

DAMAGED_OPS_MAX = 32
"""The most damaged ops in one status reply."""


class AdminHandler:
    """Implements `fusee.io.net.admin_connection.RequestHandler`."""

    def __init__(
        self, me: LocalIdentity, node: GroupNode, handovers: HandoverBridge, tls: Tls | None = None
    ) -> None:
        self._tls = tls
        self.requests = RequestBridge()
        self.addresses = ReplicaAddresses()
        self.directory = ""
        self._me = me
        self._node = node
        self._handovers = handovers
        self._changes = ReconfigRequests(me, node)

    async def answer(self, question: Question) -> Answer:
        """Answer one request."""
        self._me = in_epoch(self._me, self._node.replica.state.table)
        match question:
            case GetStatus():
                return self._status()
            case GetViewHistory():
                return self._history()
            case RunsRequest():
                return await self.requests.answer(question.body)
            case HandOver():
                return await self._hand_over(question)
            case Drain():
                return self._drain(question)
            case LeaveView():
                return self._leave_view(question)
            case Replace() | Grow() | Shrink() | SetAddresses():
                return await self._changes.carry_out(question)
            case NoteOperator():
                return self._note_operator(question)
            case Redirect():
                return self.addresses.redirect(question)
            case RaiseLevel():
                return await self._changes.raise_level(question)
            case GiveUp():
                return self._give_up(question)
            case Reserve() if self._is_founded_as(question.group_id, question.slot):
                return Reserved(self._me.incarnation)
            case CreateGroup() if question.members == self._members:
                return GroupCreated(self._node.replica.state.tail.head)
            case BecomeLearner() if question.own == self._me.own:
                return GroupCreated()
            case _:
                text = f"{self._name} belongs to group {self._me.group_id.hex()} already"
                return RequestRefusal(RequestRefusalReason.NOT_BLANK, text)

    @property
    def _name(self) -> str:
        return self._me.own.name if self._me.own is not None else f"slot {self._me.slot}"

    @property
    def _members(self) -> tuple[Member, ...]:
        return self._node.replica.state.table.members

    def _is_founded_as(self, group_id: bytes, slot: int) -> bool:
        """Return whether an interrupted init has already put this replica in that slot (F-1)."""
        return (self._me.group_id, self._me.slot) == (group_id, slot)

    def _status(self) -> StatusReply:
        me, status = self._me, self._node.tracker.status()
        has_directory = self.directory.isprintable() and len(self.directory) <= TEXT_MAX
        return StatusReply(
            cluster=me.cluster,
            name=self._name,
            address=me.own.address if me.own is not None else "",
            version=me.version,
            status=status.condition,
            at_us=status.at_us,
            incarnation=me.incarnation,
            group_id=me.group_id,
            slot=me.slot,
            epoch=status.epoch,
            members=self._members,
            view=status.view,
            log_view=status.log_view,
            view_since_us=status.view_since_us,
            is_leading=status.is_leading,
            is_abdicated=status.is_abdicated,
            is_repairing=status.is_repairing,
            head_op=status.head_op,
            durable_op=status.durable_op,
            commit_op=status.commit_op,
            is_drained=status.is_drained,
            undecided=_undecided(self._node.replica.state),
            peers=tuple(_peer(peer, status.head_op) for peer in status.peers),
            stopped=status.stopped[:400],
            configured_address=self.addresses.configured,
            start_id=b"".join(self._node.replica.state.lives[-1:]),
            coming=self._node.tracker.coming,
            learners=tuple(_peer(one, status.head_op) for one in status.learners),
            clock_ms=_whole(status.clock_ms),
            is_full=status.is_full,
            repaired=status.repaired,
            repaired_at_us=status.repaired_at_us,
            is_disputed=status.is_disputed,
            is_store_stuck=status.is_store_stuck,
            is_disk_hung=status.is_disk_hung,
            log_fault=status.log_fault,
            refused=status.refused,
            silence_ms=round(status.silence_ms),
            quorum_ms=round(status.quorum_ms),
            backoff_ms=round(status.backoff_ms),
            readable_level=self._node.replica.state.readable_level,
            format_level=status.format_level,
            is_blocked=status.is_blocked,
            key_problem=status.key_problem,
            key_id=self._node.tracker.key_id,
            lacks_listener=status.lacks_listener,
            missing_code=status.missing_code,
            deploy_check=status.deploy_check,
            certificate=None if self._tls is None else self._tls.expiry(status.at_us / 1e6),
            settings=self._node.replica.state.settings,
            damaged_ops=_damaged_ops(self._node.replica.state),
            views_failed=_views_failed(self._node.replica.state),
            copy=_copy_progress(self._node),
            directory=self.directory if has_directory else "",
        )

    def _history(self) -> ViewHistoryReply:
        origin = self._me.origin
        views = [] if origin is None else [_copied(origin, self._me.slot)]
        views += [
            ViewBegun(
                one.view,
                one.primary,
                one.at_us,
                one.command or one.cause,
                round(one.took_ms),
                one.views_failed,
                one.by,
                one.name,
            )
            for one in self._node.tracker.history
        ]
        return ViewHistoryReply(tuple(views))

    async def _hand_over(self, asked: HandOver) -> OperationStarted | RequestRefusal:
        refused = self._refused(asked)
        if refused is not None:
            return refused
        if not self._node.tracker.status().is_leading:
            return RequestRefusal(
                RequestRefusalReason.NOT_LEADING,
                f"{self._name} is not the primary of view {asked.view}",
            )
        if asked.to >= len(self._members) or asked.to == self._me.slot:
            return RequestRefusal(
                RequestRefusalReason.NOT_LEADING,
                f"slot {asked.to} is not another replica of this group",
            )
        self._node.tracker.asked_by = asked.by
        return await self._handovers.begin(asked.to, asked.grace_ms / 1000)

    def _drain(self, asked: Drain) -> OperationStarted | RequestRefusal:
        if asked.group_id != self._me.group_id:
            return RequestRefusal(
                RequestRefusalReason.OTHER_GROUP, f"{self._name} does not belong to this group"
            )
        self._node.replica.state.is_drained = asked.is_drained
        return OperationStarted()

    def _note_operator(self, asked: NoteOperator) -> OperationStarted | RequestRefusal:
        if asked.group_id != self._me.group_id:
            return self._no_group()
        self._node.tracker.note_operator(asked.epoch, asked.command, asked.by)
        return OperationStarted()

    def _leave_view(self, asked: LeaveView) -> OperationStarted | RequestRefusal:
        refused = self._refused(asked)
        if refused is not None:
            return refused
        if self._node.tracker.status().primary == self._me.slot:
            return RequestRefusal(
                RequestRefusalReason.LEADING,
                f"{self._name} is the primary of view {asked.view} itself",
            )
        self._node.tracker.asked_by = asked.by
        self._node.leave_view(asked.view)
        return OperationStarted()

    def _give_up(self, asked: GiveUp) -> OperationStarted | RequestRefusal:
        if asked.group_id != self._me.group_id:
            return self._no_group()
        if not self._node.replica.give_up(log_selection.UndecidedBatch(asked.op, asked.hash)):
            return RequestRefusal(
                RequestRefusalReason.NOT_OPEN,
                f"{self._name} is not in a view change; check fusee cluster status",
            )
        self._node.tracker.asked_by = asked.by
        self._node.tracker.note_decision()
        return OperationStarted()

    def _no_group(self) -> RequestRefusal:
        return RequestRefusal(
            RequestRefusalReason.OTHER_GROUP, f"{self._name} does not belong to this group"
        )

    def _refused(self, asked: HandOver | LeaveView) -> RequestRefusal | None:
        """Return a refusal if the request names another group or view, else None."""
        view = self._node.tracker.status().view
        if asked.group_id != self._me.group_id:
            return self._no_group()
        if asked.view != view:
            text = (
                f"{self._name} is now in view {view}, not {asked.view}; check fusee cluster status"
            )
            return RequestRefusal(RequestRefusalReason.OTHER_VIEW, text)
        return None


def _undecided(state: ReplicaState) -> BlockingBatch | None:
    found = state.undecided
    if found is None:
        return None
    opinions = [MemberBatchState(slot, said) for slot, said in state.opinions.items()]
    return BlockingBatch(found.op, found.hash, tuple(opinions), state.unknown_op_max)


def _damaged_ops(state: ReplicaState) -> tuple[int, ...]:
    ops = {*state.lost, *(entry.op for entry in state.tail.damaged())}
    return tuple(sorted(op for op in ops if op > state.checkpoints.own.op)[:DAMAGED_OPS_MAX])


def _copy_progress(node: GroupNode) -> CopyProgress | None:
    state = node.replica.state
    progress = None if node.store is None else node.store.progress
    is_fetching = state.checkpoints.fetch is not None and not state.checkpoints.fetch.is_built
    # The store does not learn of it when the replica abandons a transfer.
    if progress is not None and (is_fetching or progress.phase != CopyPhase.TRANSFER):
        return progress
    if not is_fetching and state.job is not None and state.job.is_far and state.staged is not None:
        return CopyProgress(CopyPhase.LOG, state.staged.head.op, state.job.commit.op)
    return None


def _views_failed(state: ReplicaState) -> int:
    return 0 if state.is_normal else state.views_failed


def _copied(origin: Origin, slot: int) -> ViewBegun:
    """Return the first history entry of a log that was copied from another group."""
    return ViewBegun(0, slot, origin.at_us, origin.cause, 0)


def _peer(peer: PeerStatus, head_op: int) -> PeerReport:
    is_known = peer.has_acked(head_op)
    return PeerReport(
        slot=peer.slot,
        is_connected=peer.is_connected,
        heard_ms=_whole(peer.heard_ms),
        durable_op=peer.acked_op if is_known else None,
        lag_ops=peer.lag if is_known else None,
        lag_bytes=peer.lag_bytes if is_known else None,
        lag_ms=_whole(peer.lag_ms) if is_known else None,
        fault=peer.fault[:400],
        clock_ms=_whole(peer.clock_ms),
        echo_ms=_whole(peer.echo_ms),
        certificate_end_s=peer.certificate_end_s,
    )


def _whole(number: float | None) -> int | None:
    return None if number is None else round(number)
