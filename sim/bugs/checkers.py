"""Deliberate bugs in the checkers: the tests must notice these too."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="checkers.facts_miss_a_result",
        description="The fact index skips results at position 2.",
        module="sim.checkers.facts",
        fragment="            case Completed():",
        instead="            case Completed() if record.position != 2:",
        level="full",
        scenario="results_are_recorded_before_they_are_used",
        noticed="violation",
    ),
    Bug(
        name="checkers.ledger_ignores_early_refusals",
        description="The ledger counts rejections without checking that their reason is durable.",
        module="sim.checkers.ledger",
        fragment="        if run not in rests_on:",
        instead="        if run not in rests_on and not self.refusals:",
        level="full",
        scenario="outputs_wait_for_the_disk",
        noticed="canary:refusal_early",
    ),
    Bug(
        name="checkers.ledger_ignores_early_steps",
        description="The ledger accepts a step whose scheduled record is not durable.",
        module="sim.checkers.ledger",
        fragment="""\
        if scheduled is None:
            self.blame(f"step {key} ran before its scheduled record was durable")
        elif json.loads(scheduled.input or b"{}") != given:
""",
        instead="""\
        if scheduled is not None and json.loads(scheduled.input or b"{}") != given:
""",
        level="full",
        scenario="outputs_wait_for_the_disk",
        noticed="canary:no_gate",
    ),
    Bug(
        name="checkers.oracle_allows_doubt",
        description="The oracle accepts a log whose end is in doubt although nothing is damaged.",
        module="sim.checkers.reopen_result",
        fragment="    if forecast.must_be_certain and not end.is_certain:",
        instead="    if forecast.must_be_certain and not (end.is_certain or recovered.reports):",
        level="byte",
        scenario="torn_ends_are_certain",
        noticed="canary:torn_taken_for_damage",
    ),
    Bug(
        name="checkers.oracle_ignores_content",
        description="The oracle compares how many batches come back, and not what they hold.",
        module="sim.checkers.reopen_result",
        fragment="        if op > len(known) or batch.data != known[op - 1].data:",
        instead="        if op > len(known):",
        level="byte",
        scenario="rot_is_never_data",
        noticed="canary:payload_hash_not_checked",
    ),
    Bug(
        name="checkers.replays_may_differ",
        description="The checker accepts any step input from a replay.",
        module="sim.checkers.replay_inputs",
        fragment="given = step.task.call.given",
        instead="given = None",
        level="full",
        scenario="draws_are_made_once",
        noticed="canary:draw_made_again",
    ),
    Bug(
        name="checkers.leftover_sees_no_timers",
        description="The checker treats every armed timer as the engine's own.",
        module="sim.checkers.stale_timers",
        fragment="key.position in (PREFETCH_POSITION, TRIAL_POSITION):",
        instead="key.position >= 0 or key.position in (PREFETCH_POSITION, TRIAL_POSITION):",
        level="full",
        scenario="timers_end_with_their_run",
        noticed="canary:leftover_timer",
    ),
    Bug(
        name="checkers.views_may_be_shared",
        description="The checker lets two processes write in one view.",
        module="sim.checkers.views",
        fragment="view > self._before",
        instead="view >= self._before",
        level="full",
        scenario="each_process_leads_its_own_view",
        noticed="canary:view_not_persisted",
    ),
    Bug(
        name="checkers.oracle_drops_acks",
        description="The oracle does not record that writes have completed.",
        module="sim.checkers.written_frames",
        fragment="""\
        if frame is not None:
            frame.is_done = True
""",
        instead="""\
        if frame is not None:
            frame.is_done = False
""",
        level="byte",
        scenario="new_logs_are_empty",
        noticed="violation",
    ),
    Bug(
        name="checkers.oracle_forgets_a_frame",
        description="The oracle does not remember the frame of batch 2.",
        module="sim.checkers.written_frames",
        fragment="""\
            self.frames.append(frame)
""",
        instead="""\
            if frame.batch_op != 2:
                self.frames.append(frame)
""",
        level="byte",
        scenario="missing_durable_batches_are_detected",
        noticed="violation",
    ),
    Bug(
        name="checkers.oracle_swaps_hashes",
        description="The oracle looks for the end of the chain one frame early.",
        module="sim.checkers.written_frames",
        fragment="        hashes = [frame.envelope.hash for frame in self.frames]",
        instead="        hashes = [frame.envelope.prev_local for frame in self.frames]",
        level="byte",
        scenario="torn_ends_are_certain",
        noticed="violation",
    ),
    Bug(
        name="checkers.skipped_full_check_not_run",
        description="The simulator does not run the full check that a steady replica has skipped.",
        module="sim.protocol.short_path",
        fragment="    if state.is_steady:\n",
        instead="    if False:\n",
        level="protocol",
        scenario="the_short_path_skips_no_work",
        noticed="canary:vr_read_stays_on_short_path",
    ),
)
