"""Deliberate bugs in `fusee.worker`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="new_owner_keeps_its_earlier_time",
        description="A worker records its own time in a run that has a later one from another (WK-6).",
        module="fusee.worker.commit_log",
        fragment="        self.recent_us = max(self.recent_us, at_us)\n",
        instead="",
        level="server",
        scenario="time_survives_a_move",
    ),
    Bug(
        name="move_has_no_grace_period",
        description="A planned move cuts off the running functions at once (SV-6).",
        module="fusee.worker.controller",
        fragment="revoke.grace_ms / 1000",
        instead="0.0",
        level="server",
        scenario="a_planned_move_lets_steps_finish",
    ),
    Bug(
        name="workers_miss_a_correction",
        description="A worker ignores its server's corrections of group time (TM-4).",
        module="fusee.worker.controller",
        fragment="""\
        core.adopt_corrections(state.corrections)
""",
        instead="""\
        pass
""",
        level="clocks",
        scenario="workers_follow_a_correction",
    ),
    Bug(
        name="outcome_without_a_session_dropped",
        description="The outcome of a function that ends between two sessions is dropped (SV-5).",
        module="fusee.worker.detached_steps",
        fragment="forward_late_results(running, self._add, ",
        instead="forward_late_results(running, lambda outcome: None, ",
        level="server",
        scenario="a_failover_runs_no_step_twice",
    ),
    Bug(
        name="reclaimed_run_calls_its_step_again",
        description="A reclaimed run does not take over the function that is still running (SV-7).",
        module="fusee.worker.detached_steps",
        fragment="""\
            self._adopt(run, running)
""",
        instead="""\
            self._interrupt([task for task, _ in running])
""",
        level="server",
        scenario="a_failover_runs_no_step_twice",
    ),
    Bug(
        name="reclaimed_step_lacks_its_markers",
        description="A reclaimed run takes over a call whose restart markers are lost (WK-4).",
        module="fusee.worker.detached_steps",
        fragment='            if is_wanted and count_of(self._core, run, task.position, "") == 0:',
        instead="            if is_wanted:",
        level="streams",
        mode="server",
        scenario="a_reclaimed_step_has_its_markers",
    ),
    Bug(
        name="start_function_ends_with_its_session",
        description="The end of a session cuts off the start functions of completions (SV-7).",
        module="fusee.worker.detached_steps",
        fragment="self._add, with_completions=True)",
        instead="self._add)",
        level="server",
        scenario="a_new_epoch_starts_no_completion_twice",
        equivalent="A start function may run again after any fault, so random seeds allow that.",
    ),
    Bug(
        name="lease_counted_from_the_ack",
        description="A worker counts its lease from the acknowledgement of a heartbeat (SV-3).",
        module="fusee.worker.heartbeats",
        fragment="self.may_act_until_ns = sent_ns + self.lease_ns",
        instead="self.may_act_until_ns = self._clock.monotonic_ns() + self.lease_ns",
        level="server",
        scenario="a_late_ack_extends_no_lease",
    ),
    Bug(
        name="worker_read_not_confirmed",
        description="A worker answers a read without a heartbeat that confirms its session (SV-13).",
        module="fusee.worker.link",
        fragment="""\
            self.heartbeats.confirm(then)
""",
        instead="""\
            then(True)
""",
        level="server",
        scenario="a_cut_off_worker_answers_no_read",
    ),
    Bug(
        name="worker_grants_its_own_permits",
        description="A worker starts a step before the server has granted its permits (SV-11).",
        module="fusee.worker.permits",
        fragment="""\
            self._requests[waiter], self._ungranted[request.number] = request, waiter
""",
        instead="""\
            self._requests[waiter] = request
            self._on_grant(waiter)
""",
        level="model",
        mode="server",
        scenario="workers_share_a_limit",
    ),
    Bug(
        name="worker_trusts_its_last_ordinal",
        description="A worker does not expect that another fleet has used an ID since its last call (FL-3).",
        module="fusee.worker.routed_calls",
        fragment="            self._local.core.table.forget_ended(call.workflow_id, last_ordinal)\n",
        instead="",
        level="fleets",
        mode="server",
        scenario="an_id_has_one_fleet",
    ),
    Bug(
        name="channel_of_an_empty_fleet_keeps_its_place",
        description="A channel to a fleet without workers keeps its place in the receiver's shard (FL-7).",
        module="fusee.worker.router",
        fragment="if retry.fleet and type(request) is MessagesRequest:",
        instead="if False:",
        level="fleets",
        mode="server",
        scenario="a_fleet_without_workers_blocks_no_shard",
    ),
    Bug(
        name="outcomes_of_a_shard_together",
        description="The outcomes of one shard go to one fleet, although their runs belong to two (FL-6).",
        module="fusee.worker.router",
        fragment="if core.fleets is not None and len(parts := _by_id(request)) > 1:",
        instead="if not (parts := [request]):",
        level="fleets",
        mode="server",
        scenario="a_move_repeats_no_step",
    ),
    Bug(
        name="reason_dropped_silently",
        description="A client drops the reason of a request, and logs no warning (SV-17).",
        module="fusee.worker.router",
        fragment="if keyless != request:",
        instead="if False:",
        level="model",
        mode="server",
        scenario="a_client_drops_a_reason_with_a_warning",
    ),
    Bug(
        name="worker_bypasses_the_server",
        description="A worker of a fleet executes the calls for its own shards without the server (FL-3).",
        module="fusee.worker.router",
        fragment="        if core.fleets is None:\n            return True",
        instead="        if core.shards is not None:\n            return True",
        level="fleets",
        mode="server",
        scenario="two_fleets_race_for_an_id",
    ),
    Bug(
        name="drain_keeps_busy_shards",
        description="A closing worker keeps a shard until its functions have ended (WK-7).",
        module="fusee.worker.shards",
        fragment="if release.is_committing or self._runner.closing:",
        instead="if release.is_committing or self._core.closing:",
        level="server",
        scenario="a_drain_blocks_no_call",
    ),
    Bug(
        name="move_cuts_off_long_steps",
        description="A planned move cuts off the functions that outlast the grace period (WK-7).",
        module="fusee.worker.shards",
        fragment="self._stragglers.take(release.busy)",
        instead="pass",
        level="server",
        scenario="a_move_interrupts_no_step",
    ),
    Bug(
        name="sent_outcomes_wait_for_other_fleets",
        description="An outcome that one fleet has committed stays with the others of its shard (FL-6).",
        module="fusee.worker.stragglers",
        fragment="sent = set(map(id, error.sent))",
        instead="sent = set()",
        level="fleets",
        mode="server",
        scenario="the_last_worker_has_outcomes_of_two_fleets",
    ),
)
