"""Deliberate bugs in `fusee.client`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="bulk_call_ignores_the_time",
        description="A bulk call begins more requests at once than fit into a time slice (BK-5).",
        module="fusee.client.bulk",
        fragment="min(fitting, REQUESTS_MAX)",
        instead="REQUESTS_MAX",
        level="full",
        scenario="many_cancellations_keep_their_pace",
        equivalent="Other work only waits longer for the loop.",
    ),
    Bug(
        name="lost_calls_are_forgotten",
        description="When the connection to the primary breaks, its pending calls keep waiting.",
        module="fusee.client.forwarding",
        fragment="        self._calls.fail_lost(is_lost)\n",
        instead="",
        level="cluster",
        scenario="calls_survive_their_primary",
    ),
    Bug(
        name="cancellations_outrun_their_runs",
        description="Callers cancel parked runs faster than those runs can end (PK-10).",
        module="fusee.client.handlers.control",
        fragment="await local.wait_for_backlog(request.workflow_id)",
        instead="pass",
        level="full",
        scenario="many_cancellations_keep_their_pace",
        equivalent="It only costs memory, and a random seed has few runs.",
    ),
    Bug(
        name="deletion_acked_early",
        description="A deletion is acknowledged before it is durable.",
        module="fusee.client.handlers.control",
        fragment="""\
    await local.committed(ticket)
    if deleted.was_there:""",
        instead="    if deleted.was_there:",
        level="full",
        scenario="deleted_runs_stay_deleted",
    ),
    Bug(
        name="signal_acked_early",
        description="A signal is acknowledged when it is appended.",
        module="fusee.client.handlers.messages",
        fragment="    await local.committed(signalled.ticket)",
        instead="",
        level="full",
        scenario="outputs_wait_for_the_disk",
    ),
    Bug(
        name="start_acked_early",
        description="A start is acknowledged when it is appended.",
        module="fusee.client.handlers.messages",
        fragment="""\
    if request.is_acknowledged:
        await local.committed(admitted.ticket)
""",
        instead="",
        level="full",
        scenario="outputs_wait_for_the_disk",
        failure="A standalone engine acknowledges before its own disk has the data.",
    ),
    Bug(
        name="waiters_stay_with_the_old_run",
        description="A caller that waits for a run gets its end, although a successor continues it.",
        module="fusee.client.handlers.reads",
        fragment="        if found.closed_status is not _CONTINUED and not may_be_reset:",
        instead="        if not may_be_reset:",
        level="full",
        scenario="runs_continue_without_a_gap",
    ),
    Bug(
        name="call_overtakes_a_waiting_one",
        description="A call overtakes an earlier one that waits for the journal of their run (BG-6).",
        module="fusee.client.journal_waits",
        fragment='if self.counts and getattr(request, "workflow_id", None) in self.counts:',
        instead="if False:",
        level="full",
        scenario="calls_wait_for_a_long_journal",
    ),
    Bug(
        name="answers_without_a_quorum",
        description="An engine that believes it is primary answers reads without confirming with a quorum.",
        module="fusee.client.local",
        fragment="        if self._confirm is None:",
        instead="        if self._confirm is None or self.core.gate.committed:",
        level="cluster",
        scenario="an_engine_without_a_quorum_is_silent",
    ),
    Bug(
        name="list_before_its_quorum",
        description="A primary answers a list request without confirming with a quorum (FR-2, Q-1).",
        module="fusee.client.local",
        fragment="""decided (FR-2).
        await self.confirmed()
""",
        instead="decided (FR-2).\n",
        level="cluster",
        scenario="lists_know_what_the_node_has_decided",
    ),
    Bug(
        name="refusal_early",
        description="A call is rejected at once, although the reason for the rejection is not durable yet (K-2).",
        module="fusee.client.local",
        fragment="        await self.committed(refused.ticket)",
        instead="",
        level="full",
        scenario="outputs_wait_for_the_disk",
        failure="A start is rejected because of another start, which is then lost.",
    ),
    Bug(
        name="signal_sent_again_is_another",
        description="A signal that is retried after a failover gets a new ID, and counts twice.",
        module="fusee.client.retries",
        fragment="request = request.for_retry(since)",
        instead=(
            "request = request.for_retry(since); request = replace(request, signal_id="
            "f'{request.signal_id}{since}') if hasattr(request, 'signal_id') else request"
        ),
        level="cluster",
        scenario="calls_survive_their_primary",
    ),
    Bug(
        name="replaced_replica_keeps_callers",
        description="Calls at a replaced replica keep searching for a primary (CA-11).",
        module="fusee.client.router",
        fragment="        return not self._roles.is_replaced\n",
        instead="        return True\n",
        level="cluster",
        scenario="replaced_replicas_release_callers",
    ),
    Bug(
        name="list_behind_commit",
        description="A list does not wait until the run store has what was committed before it.",
        module="fusee.client.search",
        fragment="        self._store.when_applied(op, then)",
        instead="        then(None)",
        level="full",
        scenario="lists_hold_what_was_acknowledged",
    ),
    Bug(
        name="travelling_start_renamed",
        description="A forwarded start gets a new request ID on the primary.",
        module="fusee.client.start_check",
        fragment="replace(request, retention_s=retention_s, is_acknowledged=True)",
        instead=(
            "replace(request, retention_s=retention_s, is_acknowledged=True,"
            " request_id=code.core.log.now_us().to_bytes(16) if executor else request.request_id)"
        ),
        level="cluster",
        scenario="calls_survive_their_primary",
    ),
    Bug(
        name="latest_item_is_stale",
        description="The newest item is looked up before the earlier appends have committed (IT-7).",
        module="fusee.client.streams",
        fragment="    if request.is_latest:  #",
        instead="    if False:  #",
        level="streams",
        mode="group",
        scenario="the_latest_item_is_not_stale",
    ),
    Bug(
        name="stream_end_is_stale",
        description="A page ends its stream although a reset has committed while the page waited (IT-7).",
        module="fusee.client.streams",
        fragment="    if page.status and not request.is_latest:",
        instead="    if False:",
        level="streams",
        mode="server",
        scenario="a_reader_follows_a_reset_that_is_committing",
    ),
)
