"""Deliberate bugs in `fusee.vr`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="vr_level_raised_for_the_absent",
        description="What a member announced still counts after its connection ended (K-4).",
        module="fusee.vr.announcements",
        fragment=" or slot not in state.connected or slot in state.strangers",
        instead="",
        level="protocol",
        scenario="a_level_waits_for_every_member",
    ),
    Bug(
        name="vr_right_ignores_other_timeouts",
        description="The right to act follows only the timeout of the primary (N-15).",
        module="fusee.vr.announcements",
        fragment="min(right_ns, 2 * announced.silence_ns // 3)",
        instead="right_ns",
        level="protocol",
        scenario="the_shortest_timeout_limits_the_right_to_act",
    ),
    Bug(
        name="stalls_not_reported",
        description="A primary that is deposed after a pause reports no step (CL-5).",
        module="fusee.vr.backoff",
        fragment="        state.backoff.paused_view = state.view",
        instead="        state.backoff.paused_view = state.view + 1",
        level="cluster",
        scenario="a_step_that_stalls_each_primary_is_held",
        equivalent="Random seeds crash their engines on purpose, so those engines hold no run.",
    ),
    Bug(
        name="vr_backoff_after_a_partition",
        description="A primary treats the time without a quorum as a pause of its own (N-14).",
        module="fusee.vr.backoff",
        fragment="max(state.beat_ns, state.view_since_ns)",
        instead="max(answered_ns, state.view_since_ns)",
        level="protocol",
        scenario="a_partition_causes_no_back_off",
    ),
    Bug(
        name="vr_backoff_grows_at_once",
        description="A single pause raises the timeout to twice that pause (N-14).",
        module="fusee.vr.backoff",
        fragment="min(PAUSE_FACTOR * pause_ns, grown_ns)",
        instead="PAUSE_FACTOR * pause_ns",
        level="protocol",
        scenario="one_pause_keeps_failover_fast",
    ),
    Bug(
        name="vr_backoff_never_decays",
        description="The back-off lasts forever (N-14).",
        module="fusee.vr.backoff",
        fragment="min(now_ns - backoff.decayed_ns, timing.silence_ns)",
        instead="0",
        level="protocol",
        scenario="a_back_off_decays",
    ),
    Bug(
        name="vr_backoff_not_renewed",
        description="A pause that a back-off has covered does not renew it (N-14).",
        module="fusee.vr.backoff",
        fragment="        if pause_ns < timeout_ns(state):\n",
        instead="        if False:\n",
        level="protocol",
        scenario="a_second_pause_is_survived",
    ),
    Bug(
        name="vr_backoff_without_limit",
        description="The back-off ignores its configured limit (N-14).",
        module="fusee.vr.backoff",
        fragment="min(state.backoff.timeout_ns, state.timing.silence_max_ns)",
        instead="state.backoff.timeout_ns",
        level="protocol",
        scenario="a_pause_just_below_the_limit_is_survived",
    ),
    Bug(
        name="vr_ack_before_durable",
        description="A backup acknowledges what it holds in memory only (G-3).",
        module="fusee.vr.backup",
        fragment="durable=state.tail.id_at(durable_op),",
        instead="durable=state.tail.head,",
        level="protocol",
        scenario="acks_are_durable",
    ),
    Bug(
        name="vr_backups_keep_their_logs",
        description="A backup does not learn which checkpoint a quorum has, and never trims its log (C-4).",
        module="fusee.vr.backup",
        fragment="""\
    state.checkpoints.settled_op = max(state.checkpoints.settled_op, message.settled_op)
""",
        instead="",
        level="protocol",
        scenario="backups_trim_their_logs",
    ),
    Bug(
        name="vr_checkpoint_counts_unfinished",
        description="A member reports a checkpoint that it has not finished installing (C-5).",
        module="fusee.vr.backup",
        fragment="        checkpoint=state.checkpoints.own,\n",
        instead="""\
        checkpoint=(
            state.checkpoints.fetch.checkpoint
            if state.checkpoints.fetch
            else state.checkpoints.own
        ),
""",
        level="protocol",
        scenario="unfinished_checkpoints_do_not_count",
    ),
    Bug(
        name="vr_forgotten_batch_diverges",
        description="A duplicate of a batch that has left memory is treated as a different batch (N-5).",
        module="fusee.vr.backup",
        fragment="        if mine is not None and mine != batch.hash:\n",
        instead="        if mine != batch.hash:\n",
        level="protocol",
        scenario="late_copies_change_nothing",
    ),
    Bug(
        name="vr_idle_primary_is_deposed",
        description="Only batches count as a sign of life from the primary, not heartbeats (N-11).",
        module="fusee.vr.backup",
        fragment="    state.heard_ns[state.primary] = now_ns\n    state.told_op = ",
        instead="    state.told_op = ",
        level="protocol",
        scenario="idle_groups_keep_their_view",
    ),
    Bug(
        name="vr_lost_ack_not_repeated",
        description="Heartbeat replies report the commit position instead of the durable position (N-5).",
        module="fusee.vr.backup",
        fragment="""\
    adopt(state, message.silence_ns)
    acknowledge(state, ready)
""",
        instead="""\
    adopt(state, message.silence_ns)
    ready.messages.append(
        (
            state.primary,
            PrepareOk(
                epoch=state.epoch,
                view=state.view,
                durable=state.tail.id_at(min(state.commit_op, state.durable_op)),
                head_op=state.head_op,
                echo_ns=state.echo_ns,
            ),
        )
    )
""",
        level="protocol",
        scenario="lost_acks_are_made_up_for",
    ),
    Bug(
        name="vr_missed_batch_not_asked_for",
        description="A backup that learns of missing batches waits for the next one instead of requesting them (N-4).",
        module="fusee.vr.backup",
        fragment="""\
    if message.head_op > state.head_op:
        request_missing(state, now_ns, ready)
""",
        instead="",
        level="protocol",
        scenario="missed_batches_are_asked_for",
    ),
    Bug(
        name="vr_old_batches_taken",
        description="A member that follows a new primary still takes batches of the old one (V-2).",
        module="fusee.vr.backup",
        fragment='''\
    """Handle a Prepare if this replica is a backup in status normal in the message's view."""
    if message.view != state.view or not''',
        instead='''\
    """Handle a Prepare if this replica is a backup in status normal in the message's view."""
    if not''',
        level="protocol",
        scenario="old_primaries_order_nothing",
    ),
    Bug(
        name="vr_old_heartbeat_counts",
        description="A member replies to its primary with a heartbeat of the previous primary (Q-2).",
        module="fusee.vr.backup",
        fragment='''\
    """Handle the primary's heartbeat: adopt its commit position and timeouts, then reply."""
    if message.view != state.view or not''',
        instead='''\
    """Handle the primary's heartbeat: adopt its commit position and timeouts, then reply."""
    if not''',
        level="protocol",
        scenario="old_heartbeats_prove_nothing",
    ),
    Bug(
        name="vr_damage_not_repaired",
        description="Damaged batches are not requested from other members (H-1).",
        module="fusee.vr.batch_requests",
        fragment="""\
    if damaged:
""",
        instead="""\
    if damaged and state.is_primary:
""",
        level="protocol",
        scenario="damage_is_repaired",
    ),
    Bug(
        name="replaced_keep_the_last_batch",
        description="A replaced member serves only the batches that it knows to be committed (M-6).",
        module="fusee.vr.catch_up",
        fragment="else _decided_op(state)\n",
        instead="else state.commit_op\n",
        level="cluster",
        scenario="the_replaced_hand_on_after_a_restart",
    ),
    Bug(
        name="vr_uncommitted_batches_served",
        description="A member in a view change also serves batches that it does not know to be committed.",
        module="fusee.vr.catch_up",
        fragment="    end_op = state.head_op if state.is_normal else _decided_op(state)",
        instead="    end_op = state.head_op",
        level="protocol",
        scenario="a_view_may_begin_behind",
    ),
    Bug(
        name="damaged_store_kept",
        description="A replica continues with a damaged or missing run store (C-17).",
        module="fusee.vr.checkpoint.dispatch",
        fragment="            state.checkpoints.damaged_store_op = outcome.store_op\n",
        instead="            pass\n",
        level="cluster",
        scenario="damaged_stores_are_replaced",
    ),
    Bug(
        name="vr_withheld_acks_forgotten",
        description="Batches that a checkpoint makes usable again are not acknowledged (C-5).",
        module="fusee.vr.checkpoint.dispatch",
        fragment="""\
    if quorum_checkpoints.cover(state):
        normal.after_write(state, ready, has_moved=True)
""",
        instead="    quorum_checkpoints.cover(state)\n",
        level="protocol",
        scenario="withheld_acks_are_given",
        failure="A member withholds its acks while it installs a checkpoint, and never sends them.",
    ),
    Bug(
        name="vr_built_store_believed",
        description="A store that was built from chunks is used without checking its content (C-13).",
        module="fusee.vr.checkpoint.fetch",
        fragment="    if outcome.content_id == fetch.checkpoint.content_id:\n",
        instead="    if outcome.content_id:\n",
        level="protocol",
        scenario="stores_are_what_they_are_said_to_be",
        failure="The newest checkpoint file is assumed to be the applied state, although it was never applied.",
    ),
    Bug(
        name="vr_next_checkpoint_taken_early",
        description="A checkpoint is installed while the superblock write for the previous one is in flight (C-7).",
        module="fusee.vr.checkpoint.fetch",
        fragment="    if keeping is not None and keeping.is_fetched:\n",
        instead="    if False:\n",
        level="protocol",
        scenario="one_checkpoint_is_taken_at_a_time",
    ),
    Bug(
        name="vr_only_later_checkpoints",
        description="A checkpoint that is no longer served is abandoned only for a later one (N-9).",
        module="fusee.vr.checkpoint.fetch",
        fragment="    return is_of_use and not",
        instead="    return False and not",
        level="protocol",
        scenario="an_older_checkpoint_will_do",
    ),
    Bug(
        name="vr_checkpoint_before_its_batch",
        description="A checkpoint is taken while the write of its batch is in flight (C-5).",
        module="fusee.vr.checkpoint.install",
        fragment="checkpoint.op >= state.tail.first_in_memory()",
        instead="False",
        level="protocol",
        scenario="a_checkpoint_waits_for_its_batch",
    ),
    Bug(
        name="vr_checkpoint_in_gap_unused",
        description="A checkpoint whose batch lies in a gap is not used until the gap is filled (H-9).",
        module="fusee.vr.checkpoint.install",
        fragment="    state.tail.name(checkpoint.at)",
        instead="    pass",
        level="group",
        scenario="a_checkpoint_names_its_batch_in_a_gap",
    ),
    Bug(
        name="vr_checkpoint_without_its_log",
        description="Installing a checkpoint replaces the whole log, including the batches after it (C-6).",
        module="fusee.vr.checkpoint.install",
        fragment="""\
        known.keeping = ready.keep = Keep(checkpoint, known.floor_op, is_fetched=True)
    elif state.head_op < checkpoint.op:
        _restart_log_at(state, checkpoint, now_ns)
""",
        instead="""\
        if not state.is_primary:
            _restart_log_at(state, checkpoint, now_ns)
""",
        level="protocol",
        scenario="a_checkpoint_leaves_what_follows",
        failure="A member acknowledges batches and then installs an earlier checkpoint, with an empty log.",
    ),
    Bug(
        name="vr_late_checkpoint_installed",
        description="A checkpoint is installed although the replica's own log is ahead of it (C-7).",
        module="fusee.vr.checkpoint.install",
        fragment="    if known.fetch.checkpoint.op <= state.whole_op and not is_needed:\n",
        instead="    if known.fetch.checkpoint.op <= 0:\n",
        level="protocol",
        scenario="late_offers_change_nothing",
        failure="A checkpoint arrives late, and a longer log is truncated to it.",
    ),
    Bug(
        name="vr_rot_without_a_store",
        description="A store waits forever for a corrupt batch that no log has any more (H-5).",
        module="fusee.vr.checkpoint.install",
        fragment=" or is_gone(state, known.fetch.checkpoint.op)\n",
        instead="\n",
        level="protocol",
        scenario="unrepairable_batches_replace_a_store",
    ),
    Bug(
        name="vr_store_behind_its_log",
        description="A store replaces a corrupt one although the log has been trimmed past it (C-17).",
        module="fusee.vr.checkpoint.install",
        fragment="known.fetch.checkpoint.op < known.floor_op:",
        instead="False:",
        level="protocol",
        scenario="no_store_comes_that_the_log_has_left_behind",
    ),
    Bug(
        name="store_is_not_believed",
        description="A checkpoint waits until a quorum confirms again that its batches are committed (C-14).",
        module="fusee.vr.checkpoint.quorum_checkpoints",
        fragment="        set_commit(state, known.made.op)\n",
        instead="        pass\n",
        level="cluster",
        scenario="a_lone_backup_believes_its_store",
    ),
    Bug(
        name="vr_checkpoints_not_compared",
        description="Run stores are not compared (C-1).",
        module="fusee.vr.checkpoint.quorum_checkpoints",
        fragment="named.count(one),",
        instead="sum(other.hash == one.hash for other in named),",
        level="protocol",
        scenario="different_stores_stop_the_group",
    ),
    Bug(
        name="vr_full_disk_stays_full",
        description="A log that is kept for a lagging replica is not trimmed when the disk is full (C-16).",
        module="fusee.vr.checkpoint.quorum_checkpoints",
        fragment=" or (known.has_more and state.is_full):",
        instead=":",
        level="protocol",
        scenario="full_disks_trim_at_once",
    ),
    Bug(
        name="vr_log_trimmed_during_store_build",
        description="The log after a checkpoint is trimmed while a member still builds its store from it (C-16).",
        module="fusee.vr.checkpoint.quorum_checkpoints",
        fragment="        is_awaited = (known.is_awaited or known.was_awaited) and not state.is_full",
        instead="        is_awaited = False",
        level="protocol",
        scenario="logs_are_kept_during_a_store_build",
    ),
    Bug(
        name="vr_log_trimmed_without_quorum",
        description="The log is trimmed as soon as this one member has a checkpoint (C-4).",
        module="fusee.vr.checkpoint.quorum_checkpoints",
        fragment="    floor_op = max(known.floor_op, min(before.op, known.settled_op))\n",
        instead="    floor_op = max(known.floor_op, before.op)\n",
        level="protocol",
        scenario="logs_outlive_unshared_checkpoints",
        failure="The primary makes a checkpoint and trims the log. The checkpoint is corrupted, and no other member has one.",
    ),
    Bug(
        name="offer_waits_for_a_commit",
        description="A restarted replica offers no checkpoint beyond the commit position of its log (C-14).",
        module="fusee.vr.checkpoint.serve",
        fragment="<= state.durable_op",
        instead="<= state.whole_op",
        level="cluster",
        scenario="a_checkpoint_needs_no_view",
    ),
    Bug(
        name="offer_waits_for_a_view",
        description="A replica does not offer its new checkpoint until the view change has ended (C-14).",
        module="fusee.vr.checkpoint.serve",
        fragment="    if is_new and not state.is_normal:\n",
        instead="    if False:\n",
        level="cluster",
        scenario="a_checkpoint_needs_no_view",
    ),
    Bug(
        name="vr_checkpoint_not_offered",
        description="A request for trimmed batches gets no reply (N-9).",
        module="fusee.vr.checkpoint.serve",
        fragment="    if min(ops) <= state.checkpoints.own.op:\n",
        instead="    if asked.after is None and min(ops) <= state.checkpoints.own.op:\n",
        level="protocol",
        scenario="a_lagging_member_gets_a_checkpoint",
        failure="A member is behind all remaining logs, and no member sends it a checkpoint.",
    ),
    Bug(
        name="vr_damage_is_only_asked_for",
        description="A batch that no log has is requested, but no checkpoint is offered for it (C-4).",
        module="fusee.vr.checkpoint.serve",
        fragment="    if min(ops) <= state.checkpoints.own.op:\n",
        instead="    if asked.after is not None and min(ops) <= state.checkpoints.own.op:\n",
        level="protocol",
        scenario="a_checkpoint_repairs_a_log",
        failure="A batch is in one log and in two checkpoints, and none of them can serve it.",
    ),
    Bug(
        name="vr_rot_is_met_with_silence",
        description="No checkpoint is offered for a corrupt batch that precedes it (N-9).",
        module="fusee.vr.checkpoint.serve",
        fragment="    if min(ops) <= state.checkpoints.own.op:\n",
        instead="    if min(ops) <= state.checkpoints.floor_op:\n",
        level="protocol",
        scenario="a_checkpoint_stands_for_what_has_rotted",
    ),
    Bug(
        name="vr_acks_not_shared",
        description="Only the primary knows what each member has acknowledged (RM-1).",
        module="fusee.vr.commit",
        fragment="""\
        acked=tuple(state.durable.get(slot, 0) for slot in range(state.member_count)),
""",
        instead="        acked=(),\n",
        level="protocol",
        scenario="a_restored_disk_cannot_choose_the_log",
    ),
    Bug(
        name="vr_memory_keeps_all",
        description="Committed batches leave memory only because of their size, never their number (J15).",
        module="fusee.vr.commit",
        fragment="kept_batches=kept_batches",
        instead="kept_batches=op",
        level="protocol",
        scenario="far_logs_are_staged",
    ),
    Bug(
        name="vr_outvoted_store_kept",
        description="Backups are not told what the run stores of a quorum hold (C-18).",
        module="fusee.vr.commit",
        fragment="        agreed=state.checkpoints.agreed,\n",
        instead="\n",
        level="protocol",
        scenario="an_outvoted_store_is_replaced",
    ),
    Bug(
        name="vr_primary_waits_for_its_disk",
        description="A batch is committed only once the primary's own disk has it too (N-2).",
        module="fusee.vr.commit",
        fragment="    decided = quorum_op(state.durable.values(), state.quorum)",
        instead="    decided = min(quorum_op(state.durable.values(), state.quorum), state.durable_op)",
        level="protocol",
        scenario="a_slow_disk_delays_no_commit",
    ),
    Bug(
        name="vr_quorum_too_small",
        description="A batch is committed with one member too few (N-2).",
        module="fusee.vr.commit",
        fragment="""\
    decided = quorum_op(state.durable.values(), state.quorum)
""",
        instead="""\
    decided = quorum_op(state.durable.values(), state.quorum - 1)
""",
        level="protocol",
        scenario="a_quorum_decides",
    ),
    Bug(
        name="vr_reads_put_off_the_rest",
        description="A heartbeat for a read postpones the regular heartbeat and its periodic work (H-1, N-13).",
        module="fusee.vr.commit",
        fragment="    message = Commit(\n",
        instead="    state.beat_ns = now_ns\n    message = Commit(\n",
        level="protocol",
        scenario="reads_put_off_no_repair",
    ),
    Bug(
        name="vr_abdicated_never_votes",
        description="A primary that lost its quorum waits silently instead of asking to leave the view (SD-2).",
        module="fusee.vr.deadlines",
        fragment="    elif now_ns > since_ns + leave_ns(state) and ask_to_leave(state, now_ns, ready):\n",
        instead="    elif state.is_abdicated and not state.is_primary:\n",
        level="protocol",
        scenario="an_abdicated_primary_still_votes",
    ),
    Bug(
        name="vr_abdicated_speaks",
        description="A primary without a quorum keeps sending heartbeats (SD-1).",
        module="fusee.vr.deadlines",
        fragment="""\
    if now_ns <= since_ns + abdicate_ns:
        # Past this deadline""",
        instead="""\
    if True:
        # Past this deadline""",
        level="protocol",
        scenario="a_lone_primary_is_silent",
        failure="A primary receives nothing, but its heartbeats keep the others from electing a new one.",
    ),
    Bug(
        name="vr_backoff_lengthens_the_right",
        description="The right to act grows with the back-off (N-15).",
        module="fusee.vr.deadlines",
        fragment="    abdicate_ns = abdication_ns(state)\n",
        instead="    abdicate_ns = state.quorum_ns = abdication_ns(state)\n",
        level="protocol",
        scenario="a_back_off_gives_no_right_to_act",
    ),
    Bug(
        name="vr_gap_waits_for_a_view",
        description="A member fills its gaps only once a view has begun (H-9).",
        module="fusee.vr.deadlines",
        fragment="    gaps.ask_during_view_change(state, now_ns, ready)\n",
        instead="",
        level="group",
        scenario="undecided_gaps_are_filled_before_a_view",
    ),
    Bug(
        name="vr_report_said_once",
        description="A member reports its log for a view change only once (V-6).",
        module="fusee.vr.deadlines",
        fragment="""\
    report(state, now_ns, ready)
    if state.is_primary:""",
        instead="    if state.is_primary:",
        level="protocol",
        scenario="reports_are_repeated",
    ),
    Bug(
        name="vr_sleep_taken_for_silence",
        description="A member counts its own pause as silence of its primary (N-12).",
        module="fusee.vr.deadlines",
        fragment="state.heard_ns.get(state.primary, now_ns) + late_ns",
        instead="state.heard_ns.get(state.primary, now_ns)",
        level="protocol",
        scenario="own_pause_is_not_primary_silence",
    ),
    Bug(
        name="vr_waits_for_a_dead_primary",
        description="Members wait without limit for a view to start (V-5).",
        module="fusee.vr.deadlines",
        fragment="""\
    if now_ns - state.view_since_ns > view_wait_ns(state) and ask_to_leave(state, now_ns, ready):
        enter(state, state.view + 1, now_ns, ready)
        return
""",
        instead="",
        level="protocol",
        scenario="views_that_do_not_begin_are_left",
    ),
    Bug(
        name="vr_backoff_waits_for_the_abdicated",
        description="The back-off also applies to a primary that has asked to leave its view (N-14).",
        module="fusee.vr.exit_view",
        fragment=" and not has_abdicated",
        instead="",
        level="protocol",
        scenario="a_back_off_keeps_no_abdicated_primary",
    ),
    Bug(
        name="vr_backoff_waits_for_the_dead",
        description="The back-off also applies to a primary that is not connected (N-14).",
        module="fusee.vr.exit_view",
        fragment="primary in state.connected and ",
        instead="",
        level="protocol",
        scenario="a_back_off_keeps_no_dead_primary",
    ),
    Bug(
        name="vr_one_leaves_alone",
        description="One member alone moves the group to the next view (V-1).",
        module="fusee.vr.exit_view",
        fragment="""\
    return _count(state, state.slot, now_ns)
""",
        instead="""\
    return True
""",
        level="protocol",
        scenario="one_member_cannot_end_a_view",
        failure="A member that receives nothing keeps asking for the next view, and gets it.",
    ),
    Bug(
        name="vr_patience_never_grows",
        description="The view change timeout does not grow after views that failed to start (V-5).",
        module="fusee.vr.exit_view",
        fragment=" << failed)",
        instead=")",
        level="protocol",
        scenario="patience_grows_with_failed_views",
    ),
    Bug(
        name="vr_requests_never_end",
        description="A request to leave a view never expires (V-1).",
        module="fusee.vr.exit_view",
        fragment=" and asked_ns >= now_ns - state.silence_ns\n",
        instead="\n",
        level="protocol",
        scenario="broken_connections_do_not_add_up",
    ),
    Bug(
        name="vr_vote_counted_twice",
        description="A request to leave a view that comes twice counts twice (VOL-1).",
        module="fusee.vr.exit_view",
        fragment="""\
    state.leaving[slot] = now_ns
""",
        instead="""\
    state.leaving[len(state.leaving)] = now_ns
""",
        level="protocol",
        scenario="votes_count_once",
        failure="The network duplicates one member's request to leave a view, and it counts twice.",
    ),
    Bug(
        name="vr_candidates_unused",
        description="A member does not fill a gap from the whole batches on its own disk (H-11).",
        module="fusee.vr.gaps",
        fragment="            log_write.repair(state, tail.candidates.pop(identity), ready)\n",
        instead="            tail.candidates.pop(identity)\n",
        level="group",
        scenario="the_last_copy_is_a_candidate",
    ),
    Bug(
        name="vr_repair_waits_for_a_view",
        description="A damaged batch that is committed is never asked for during a view change (H-7).",
        module="fusee.vr.gaps",
        fragment="    is_stalled = now_ns - state.view_since_ns > state.silence_ns\n",
        instead="    is_stalled = False\n",
        level="group",
        scenario="a_stalled_view_change_repairs_decided_batches",
    ),
    Bug(
        name="vr_time_goes_back",
        description="A primary whose clock is behind stamps its batches with it, and time goes back (TM-1).",
        module="fusee.vr.local",
        fragment="    ts_us = state.head_ts_us if state.head_ts_us > now_us else now_us\n",
        instead="    ts_us = now_us\n",
        level="protocol",
        scenario="time_never_goes_back",
        failure="The next primary's clock is behind, and a timer fires twice.",
    ),
    Bug(
        name="vr_ack_before_log_view",
        description="A member acknowledges in a view before its log view is durable (G-2).",
        module="fusee.vr.log_install",
        fragment="""\
        _adopt(state, job, (), ready)  # The local log is already identical to the new one.
""",
        instead="""\
        _adopt(state, job, (), ready)
        if not state.is_primary:
            state.saved_log_view = state.log_view
            on_promised(state, now_ns, ready)
""",
        level="protocol",
        scenario="acks_wait_for_the_log_view",
        failure="A member acknowledges in a view, crashes, and has forgotten that its log belongs to that view.",
    ),
    Bug(
        name="vr_acks_outlive_the_view",
        description="Acks of an earlier view count in the next one (V-8).",
        module="fusee.vr.log_install",
        fragment="    state.durable = {state.slot: state.durable_op}\n",
        instead="""\
    pass
""",
        level="protocol",
        scenario="acks_belong_to_a_view",
    ),
    Bug(
        name="vr_all_is_written_again",
        description="Each view change rewrites all uncommitted batches, although the disk has them (I-5, H-7).",
        module="fusee.vr.log_install",
        fragment="""\
        if entry is None or entry.hash != link.hash or entry.place is not BodyState.DURABLE:
""",
        instead="""\
        if True:
""",
        level="protocol",
        scenario="only_what_differs_is_written",
    ),
    Bug(
        name="vr_alone_waits_for_acks",
        description="A group of one waits for acks of its own log, which never come (N-2).",
        module="fusee.vr.log_install",
        fragment="    decide(state)  # In a group of one, no ack will arrive to trigger the commit.\n",
        instead="",
        level="protocol",
        scenario="one_member_becomes_three",
    ),
    Bug(
        name="vr_begins_before_its_log",
        description="A primary starts its view while the view's log is still being written (V-7).",
        module="fusee.vr.log_install",
        fragment="""\
    ready.install = Install(job.view, job.base, staged, batches, job.start, head, job.checkpoint)
""",
        instead="""\
    ready.install = Install(job.view, job.base, staged, batches, job.start, head, job.checkpoint)
    if state.is_primary:
        _adopt(state, job, batches, ready)
""",
        level="protocol",
        scenario="a_primary_holds_what_it_begins_with",
    ),
    Bug(
        name="vr_begun_before_installed",
        description="Any superblock write starts the view, even if its log is not installed yet.",
        module="fusee.vr.log_install",
        fragment="or not job.is_installed",
        instead="or False",
        level="protocol",
        scenario="a_log_begins_at_a_checkpoint_once",
    ),
    Bug(
        name="vr_doubt_outlives_its_log",
        description="A member stays in doubt about a batch that a later view has dropped (V-11).",
        module="fusee.vr.log_install",
        fragment="""\
    state.unknown, state.unknown_op_max = None, 0
""",
        instead="",
        level="protocol",
        scenario="doubts_end_with_their_log",
    ),
    Bug(
        name="vr_dropped_batch_left_on_disk",
        description="A log that the new view only shortens is truncated in memory, but not on disk (I-1).",
        module="fusee.vr.log_install",
        fragment="    if not job.links and job.base.op == state.head_op and not job.is_far:\n",
        instead="    if not job.links and not job.is_far:\n",
        level="protocol",
        scenario="dropped_batches_do_not_come_back",
    ),
    Bug(
        name="vr_dropped_table_kept",
        description="A table that a new view has dropped is remembered (M-9).",
        module="fusee.vr.log_install",
        fragment="    epoch_end.rescan_tail(state)\n",
        instead="",
        level="protocol",
        scenario="dropped_tables_are_forgotten",
    ),
    Bug(
        name="vr_far_log_taken_for_near",
        description="A member whose log does not reach a StartView treats its own batches as committed (I-6).",
        module="fusee.vr.log_install",
        fragment="    if has_gap or (ids[0].op > state.commit_op and not state.tail.holds(ids[0])):",
        instead="    if has_gap or ids[0].op > state.head_op:",
        level="protocol",
        scenario="far_logs_are_staged",
    ),
    Bug(
        name="vr_forgotten_taken_for_other",
        description="A batch that this log has trimmed is treated as different from the new view's (C-10).",
        module="fusee.vr.log_install",
        fragment="        if link.op <= state.commit_op and mine is not None and mine != link.hash:",
        instead="        if link.op <= state.commit_op and mine != link.hash:",
        level="protocol",
        scenario="forgotten_is_not_different",
        failure="A member has trimmed a batch, and sees a conflict when another member names it.",
    ),
    Bug(
        name="vr_inherited_batches_restamped",
        description="A new primary orders what it inherited once more, under its own view (B-1).",
        module="fusee.vr.log_install",
        fragment="""\
    job.is_submitted = True
    if not job.links""",
        instead="""\
    job.is_submitted = True
    if state.is_primary and state.head_op > state.commit_op:
        from fusee.log.batch import build_batch, sections
        before = job.base = state.commit
        made = []
        for entry in state.tail.after(state.commit_op):
            old = entry.batch
            content = sections(old)
            batch = build_batch(old.group_id, old.epoch, job.view, old.op, before.hash,
                                old.commit_op, old.ts_us, list(content))
            before = BatchId(batch.op, batch.hash)
            made.append(batch)
        job.start, job.links = before, [BatchId(batch.op, batch.hash) for batch in made]
        job.commit = job.base
        ready.install = Install(job.view, job.base, job.base, tuple(made), before, before)
        return
    if not job.links""",
        level="protocol",
        scenario="inherited_batches_stay_the_same",
        failure="A new primary orders inherited batches again as its own, so two versions of them exist.",
    ),
    Bug(
        name="vr_installs_twice",
        description="A member that receives a StartView twice installs its log twice (V-10).",
        module="fusee.vr.log_install",
        fragment="""\
    if state.job is not None:
        return  # A duplicate: the first StartView is being installed.
""",
        instead="",
        level="protocol",
        scenario="a_log_is_installed_once",
    ),
    Bug(
        name="vr_late_start_counts",
        description="A member that waits for a view to start accepts the log of an earlier view (V-10).",
        module="fusee.vr.log_install",
        fragment="    if message.view != state.view or state.status is not ReplicaStatus.VIEW_CHANGE:\n",
        instead="    if state.status is not ReplicaStatus.VIEW_CHANGE:\n",
        level="protocol",
        scenario="a_view_begins_with_its_own_log",
    ),
    Bug(
        name="vr_leads_before_promised",
        description="A primary orders batches before its log view is durable (G-4).",
        module="fusee.vr.log_install",
        fragment="""\
        _adopt(state, job, (), ready)  # The local log is already identical to the new one.
""",
        instead="""\
        _adopt(state, job, (), ready)
        if state.is_primary:
            state.saved_log_view = state.log_view
            on_promised(state, now_ns, ready)
""",
        level="protocol",
        scenario="a_reign_is_promised_first",
        failure="A new primary orders batches, crashes, forgets that it was primary, and leads that view again.",
    ),
    Bug(
        name="vr_log_view_before_log",
        description="The log view is durable before the log it vouches for (I-2).",
        module="fusee.vr.log_install",
        fragment="    batches = tuple(body for link",
        instead="""\
    state.log_view, state.vouch = View(job.view), job.start
    save(state, ready)
    batches = tuple(body for link""",
        level="protocol",
        scenario="a_log_view_follows_its_log",
        failure="The superblock records the new log view before the log is written. After a crash between the two, an empty log wins the view change.",
    ),
    Bug(
        name="vr_log_without_its_view",
        description="A replica that has moved on keeps the old log view for the new log (I-3).",
        module="fusee.vr.log_install",
        fragment="""\
    state.log_view = View(job.view)
""",
        instead="""\
    if job.view == state.view:
        state.log_view = View(job.view)
""",
        level="protocol",
        scenario="log_and_log_view_change_together",
        failure="A new log is complete only after its member has entered a later view, and is reported under the old log view.",
    ),
    Bug(
        name="vr_lone_checkpoint_unsettled",
        description="Checkpoints are counted only when a member reports or makes one (C-4).",
        module="fusee.vr.log_install",
        fragment="    quorum_checkpoints.count_reports(state)  # Nor will a checkpoint report.\n",
        instead="",
        level="protocol",
        scenario="one_member_settles_its_checkpoint",
    ),
    Bug(
        name="vr_memory_taken_for_disk",
        description="Batches of a new view's log that are only in memory are not written with it (V-7).",
        module="fusee.vr.log_install",
        fragment="""\
        if entry is None or entry.hash != link.hash or entry.place is not BodyState.DURABLE:
""",
        instead="""\
        if entry is None or entry.hash != link.hash or entry.place is BodyState.DAMAGED:
""",
        level="protocol",
        scenario="what_is_only_in_memory_is_written",
    ),
    Bug(
        name="vr_start_view_again",
        description="A duplicate StartView truncates batches that were acknowledged since (V-10).",
        module="fusee.vr.log_install",
        fragment="""\
    if message.view != state.view or state.status is not ReplicaStatus.VIEW_CHANGE:
        return
    if state.job is not None:
        return  # A duplicate: the first StartView is being installed.
""",
        instead="""\
    if message.view != state.view or state.job is not None or state.is_primary:
        return
    state.status = ReplicaStatus.VIEW_CHANGE
""",
        level="protocol",
        scenario="a_view_starts_once",
        failure="A duplicate StartView truncates what was acknowledged since the first one.",
    ),
    Bug(
        name="vr_table_outlives_its_log",
        description="A log that restarts at a checkpoint keeps the old log's member table (C-11).",
        module="fusee.vr.log_install",
        fragment="    epoch_end.rescan_tail(state)\n",
        instead="""\
    if job.checkpoint is None:
        epoch_end.rescan_tail(state)
""",
        level="protocol",
        scenario="a_checkpoint_supersedes_a_table",
        failure="A checkpoint replaces an uncommitted member table, but that table stays in force.",
    ),
    Bug(
        name="vr_trusts_its_predecessor",
        description="A new primary assumes that all members know its predecessor's longer timeout (N-13).",
        module="fusee.vr.log_install",
        fragment="    state.barrier_op = state.head_op\n",
        instead="""\
    state.barrier_op = state.head_op
    state.quorum_ns = 2 * state.silence_ns // 3
""",
        level="protocol",
        scenario="patience_is_not_inherited",
    ),
    Bug(
        name="vr_damage_is_a_nack",
        description="A damaged batch counts as one that was never acknowledged.",
        module="fusee.vr.log_selection",
        fragment="""\
                nacks += held.place is BodyState.MEMORY
""",
        instead="""\
                nacks += held.place is not BodyState.DURABLE
""",
        level="protocol",
        scenario="damaged_is_not_missing",
        failure="A is dead and the batch is corrupted on B, so both remaining members report that they do not have it.",
    ),
    Bug(
        name="vr_doubt_is_a_nack",
        description="A member in doubt about an op counts as one that never had it.",
        module="fusee.vr.log_selection",
        fragment="""\
    return 0 < change.unknown_op <= op <= change.unknown_op_max
""",
        instead="""\
    return False
""",
        level="protocol",
        scenario="doubt_is_no_nack",
        failure="The only member with the newest log cannot read its end, and the view change ends the log there.",
    ),
    Bug(
        name="vr_end_before_vouch",
        description="A view change drops batches of an older log view that precede the start of the newest one.",
        module="fusee.vr.log_selection",
        fragment="""\
            _note(hashes, change.vouch.op, change.vouch.hash)
""",
        instead="",
        level="protocol",
        scenario="the_start_of_a_view_is_known",
    ),
    Bug(
        name="vr_longest_log_wins",
        description="A view change chooses the longest log, regardless of its log view.",
        module="fusee.vr.log_selection",
        fragment="""\
    log_view = max(change.log_view for change in reports.values())
""",
        instead="""\
    log_view = max(reports.values(), key=lambda change: change.head_op).log_view
""",
        level="protocol",
        scenario="the_newest_log_view_wins",
        failure="C has a long log of view 1 that was never committed, and B a short one of view 2.",
    ),
    Bug(
        name="vr_nacks_end_nothing",
        description="A damaged batch that no other member ever had blocks the view change forever.",
        module="fusee.vr.log_selection",
        fragment="""\
            if not haves and (nacks >= quorum or given_up == UndecidedBatch(op, known)):
                break
""",
        instead="",
        level="protocol",
        scenario="unacknowledged_batches_can_be_dropped",
        failure="A batch that only one member ever had is corrupted. Each new primary waits for it.",
    ),
    Bug(
        name="vr_one_nack_is_enough",
        description="One member without a batch is enough to drop it.",
        module="fusee.vr.log_selection",
        fragment="""\
            if not haves and (nacks >= quorum or given_up == UndecidedBatch(op, known)):
""",
        instead="""\
            if not haves and nacks:
""",
        level="protocol",
        scenario="damaged_is_not_missing",
    ),
    Bug(
        name="vr_word_outweighs_a_copy",
        description="A batch that an operator has given up is dropped although a member has it (V-14).",
        module="fusee.vr.log_selection",
        fragment="""\
            if not haves and (nacks >= quorum or given_up == UndecidedBatch(op, known)):
""",
        instead="""\
            if (not haves and nacks >= quorum) or given_up == UndecidedBatch(op, known):
""",
        level="protocol",
        scenario="operators_drop_only_unreadable_batches",
    ),
    Bug(
        name="vr_damage_below_staged",
        description="Staging a log after the commit position forgets a damaged batch before it.",
        module="fusee.vr.log_stage",
        fragment="min(state.commit_op, damaged, ",
        instead="min(state.commit_op, ",
        level="protocol",
        scenario="damage_is_staged_again",
    ),
    Bug(
        name="vr_mended_log_staged_again",
        description="A member waits for batches that it already has, because an earlier one was damaged (I-6).",
        module="fusee.vr.log_stage",
        fragment="""\
        staged = state.staged = StagedRange(own, own)
        job.base = own
""",
        instead="""\
        pass
""",
        level="protocol",
        scenario="staging_skips_repaired_batches",
    ),
    Bug(
        name="vr_staged_time_not_learned",
        description="A primary with a staged log continues from the time of its older log.",
        module="fusee.vr.log_stage",
        fragment="        state.head_ts_us = max(state.head_ts_us, batches[-1].ts_us)\n",
        instead="",
        level="protocol",
        scenario="group_time_never_goes_back",
    ),
    Bug(
        name="vr_ack_across_a_hole",
        description="A member acknowledges beyond a batch that it cannot read (H-2).",
        module="fusee.vr.log_write",
        fragment="OpNumber(state.tail.first_not_durable(before_op) - 1)",
        instead="OpNumber(state.tail.first_in_memory() - 1)",
        level="protocol",
        scenario="acks_end_before_a_hole",
    ),
    Bug(
        name="vr_repair_by_op",
        description="A damaged batch is replaced by any body of its op (H-4).",
        module="fusee.vr.log_write",
        fragment=" and entry.hash == batch.hash and entry.place is BodyState.DAMAGED:",
        instead=" and entry.place is BodyState.DAMAGED:",
        level="protocol",
        scenario="repairs_are_known_by_identity",
        failure="A member requests a damaged batch and gets an older batch with the same op.",
    ),
    Bug(
        name="vr_two_writes_at_once",
        description="A replica submits the next write before the last one has ended (N-10).",
        module="fusee.vr.log_write",
        fragment="    if state.writing is not None or not state.is_normal:\n",
        instead="    if not state.is_normal:\n",
        level="protocol",
        scenario="one_write_is_in_flight",
    ),
    Bug(
        name="vr_write_counts_by_op",
        description="A late write completion marks whichever batch now has its op as durable (S-4, B-2).",
        module="fusee.vr.log_write",
        fragment="log_gen == state.log_gen and entry is not None and entry.hash == batch.hash:",
        instead="entry is not None:",
        level="protocol",
        scenario="late_writes_count_for_their_batch",
        failure="A write completes after its batch has been replaced, and marks the replacement as durable.",
    ),
    Bug(
        name="vr_abdicated_orders",
        description="A primary without a quorum keeps ordering batches (SD-1).",
        module="fusee.vr.normal",
        fragment="""\
        and not state.is_abdicated
""",
        instead="",
        level="protocol",
        scenario="a_lone_primary_orders_nothing",
    ),
    Bug(
        name="vr_batches_after_epoch_end",
        description="Batches are ordered after the one that ends the epoch (M-2).",
        module="fusee.vr.normal",
        fragment="        and state.ending is None\n",
        instead="",
        level="protocol",
        scenario="an_epoch_ends_with_its_last_batch",
    ),
    Bug(
        name="vr_lag_without_bound",
        description="A primary keeps ordering batches, however far its own disk lags (N-8).",
        module="fusee.vr.normal",
        fragment="        and state.head_op - state.durable[state.slot] < state.limits.lag_batches\n",
        instead="",
        level="protocol",
        scenario="a_hung_disk_stops_its_primary",
        failure="The primary's disk hangs for an hour while the group continues.",
    ),
    Bug(
        name="vr_late_ack_counts",
        description="An ack of an earlier view that comes late counts in the present one (V-8).",
        module="fusee.vr.normal",
        fragment="    if message.view != state.view or not (state.is_normal and state.is_primary):\n",
        instead="    if not (state.is_normal and state.is_primary):\n",
        level="protocol",
        scenario="late_acks_are_void",
    ),
    Bug(
        name="vr_learners_count",
        description="A learner's acks count towards the quorum (M-8).",
        module="fusee.vr.normal",
        fragment="    if slot < state.member_count and durable.op >",
        instead="    if durable.op >",
        level="protocol",
        scenario="learners_count_for_nothing",
    ),
    Bug(
        name="vr_orders_behind_a_damaged_head",
        description="A primary orders a batch without knowing the time of the damaged one before it (TM-1).",
        module="fusee.vr.normal",
        fragment="        and (state.head_op > state.barrier_op or _knows_head_time(state))\n",
        instead="",
        level="protocol",
        scenario="a_damaged_head_has_a_time",
    ),
    Bug(
        name="vr_other_batch_acknowledged",
        description="An ack of an op counts, whichever batch the member holds there (B-3).",
        module="fusee.vr.normal",
        fragment="    if durable.op > state.head_op or (mine is not None and mine != durable.hash):\n",
        instead="    if durable.op > state.head_op:\n",
        level="protocol",
        scenario="a_fork_stops_its_primary",
    ),
    Bug(
        name="vr_read_by_late_answer",
        description="Any heartbeat reply counts for the newest heartbeat (Q-2).",
        module="fusee.vr.normal",
        fragment="    state.heard_ns[slot] = max(message.echo_ns, state.heard_ns.get(slot, state.view_since_ns))",
        instead="    state.heard_ns[slot] = now_ns",
        level="protocol",
        scenario="late_answers_confirm_nothing",
    ),
    Bug(
        name="vr_window_without_bound",
        description="A primary keeps ordering batches although none is committed (N-7).",
        module="fusee.vr.normal",
        fragment="""\
        and state.head_op - state.commit_op < state.limits.window_batches
""",
        instead="",
        level="protocol",
        scenario="a_window_is_undecided_at_most",
    ),
    Bug(
        name="vr_doubt_forgotten",
        description="A doubt about the end of the log is not saved in the superblock (S-11, R-5).",
        module="fusee.vr.promises",
        fragment="            state.unknown,\n",
        instead="            None,\n",
        level="protocol",
        scenario="doubts_outlive_restarts",
        failure="A member does not know whether it acknowledged its last batch. After a second restart it is sure that it did not.",
    ),
    Bug(
        name="vr_log_view_not_durable",
        description="A log is reported before its log view is durable (G-2, N-3).",
        module="fusee.vr.promises",
        fragment="""\
    return state.saved_view == state.view and state.saved_log_view == state.log_view
""",
        instead="""\
    return state.saved_view == state.view
""",
        level="protocol",
        scenario="reports_wait_for_the_log_view",
    ),
    Bug(
        name="vr_memory_not_saved",
        description="A replica does not save what it knows about the other members (RM-1).",
        module="fusee.vr.promises",
        fragment="        remembered = tuple(state.remembered.values())\n",
        instead="        remembered = ()\n",
        level="protocol",
        scenario="memories_outlive_restarts",
    ),
    Bug(
        name="vr_table_not_saved",
        description="The member table is not saved in the superblock (M-9).",
        module="fusee.vr.promises",
        fragment="            state.table,\n",
        instead="            type(state.table)(),\n",
        level="protocol",
        scenario="tables_outlive_restarts",
    ),
    Bug(
        name="vr_view_not_durable",
        description="A replica sends messages in a view before that view is durable (G-1).",
        module="fusee.vr.promises",
        fragment="""\
    return state.saved_view == state.view
""",
        instead="""\
    return True
""",
        level="protocol",
        scenario="promises_are_kept_by_the_group",
        failure="A member promises a view, crashes, forgets the promise, and helps the old primary to commit.",
    ),
    Bug(
        name="vr_read_before_decided",
        description="A read is answered before the batches that it depends on are committed (Q-1).",
        module="fusee.vr.reads",
        fragment="        if read.asked_ns <= followed_ns and read.head_op <= state.commit_op:",
        instead="        if read.asked_ns <= followed_ns:",
        level="protocol",
        scenario="reads_wait_for_what_is_ordered",
    ),
    Bug(
        name="vr_read_without_quorum",
        description="A primary answers reads without confirming with a quorum (Q-1).",
        module="fusee.vr.reads",
        fragment="    followed_ns = quorum_ns(state)",
        instead="    followed_ns = now_ns",
        level="protocol",
        scenario="a_deposed_primary_answers_nothing",
        failure="A primary checks that it is primary, stalls for seconds, and answers a read after it has been replaced.",
    ),
    Bug(
        name="vr_epoch_end_stays_on_short_path",
        description="A backup stays on the short path with the end of its epoch in its log (N-16).",
        module="fusee.vr.reconfig.epoch_end",
        fragment="        state.is_steady = False  # A commit may now begin the next epoch.\n",
        instead="",
        level="protocol",
        scenario="the_short_path_skips_no_work",
    ),
    Bug(
        name="vr_level_used_before_decided",
        description="A format level is in force as soon as it is in the replica's own log (K-4).",
        module="fusee.vr.reconfig.epoch_end",
        fragment="        state.ending = table_after(batch)\n",
        instead="        state.ending = table_after(batch)\n        from msgspec.structs import replace\n        state.table = replace(state.table, format_level=state.ending.format_level)\n",
        level="protocol",
        scenario="a_level_counts_once_it_is_decided",
    ),
    Bug(
        name="vr_quorum_shrinks_early",
        description="A shrinking group uses its smaller quorum before the change is committed (M-9).",
        module="fusee.vr.reconfig.epoch_end",
        fragment="        state.ending = table_after(batch)\n",
        instead="""\
        state.ending = table_after(batch)
        state.quorum = min(state.quorum, len(state.ending.members) // 2 + 1)
""",
        level="protocol",
        scenario="shrinking_needs_three_of_five",
    ),
    Bug(
        name="vr_later_epoch_waits_its_turn",
        description="A member that keeps requesting batches never requests a later member table (M-5).",
        module="fusee.vr.reconfig.epochs",
        fragment="not isinstance(message, Prepare) or may_ask(state, now_ns)",
        instead="may_ask(state, now_ns)",
        level="cluster",
        scenario="a_learner_follows_into_the_next_epoch",
    ),
    Bug(
        name="vr_level_not_sent",
        description="A member that missed a raise learns the epoch, but not its level (K-4).",
        module="fusee.vr.reconfig.epochs",
        fragment="message.start, 0, message.format_level)",
        instead="message.start)",
        level="protocol",
        scenario="a_level_is_never_forgotten",
    ),
    Bug(
        name="vr_level_raised_by_a_quorum",
        description="A format level is raised as soon as a quorum reads it (K-4).",
        module="fusee.vr.reconfig.epochs",
        fragment="not announcements.slots_unready_for(state, level)",
        instead="len(announcements.slots_unready_for(state, level)) < state.quorum",
        level="protocol",
        scenario="a_level_waits_for_every_member",
    ),
    Bug(
        name="vr_old_epoch_not_answered",
        description="A message from an old epoch gets no reply (M-5).",
        module="fusee.vr.reconfig.epochs",
        fragment="        if table.start.op and is_view_saved(state):\n",
        instead="        if False:\n",
        level="protocol",
        scenario="a_member_learns_of_a_missed_epoch",
    ),
    Bug(
        name="vr_old_slot_kept",
        description="A member of a group that has shrunk keeps its old slot (M-14).",
        module="fusee.vr.reconfig.epochs",
        fragment="    state.slot = table.place_of(state.incarnation, state.slot)\n",
        instead="""\
    place = table.place_of(state.incarnation, state.slot)
    if state.slot >= len(before.members) or place >= state.member_count:
        state.slot = place
""",
        level="protocol",
        scenario="five_members_become_three",
    ),
    Bug(
        name="vr_primary_keeps_its_slot",
        description="A primary does not order the batch that replaces it (M-7).",
        module="fusee.vr.reconfig.epochs",
        fragment="        and state.commit_op >= state.barrier_op\n",
        instead="""\
        and state.commit_op >= state.barrier_op
        and state.table.members[state.slot] in state.pending_table.members
""",
        level="protocol",
        scenario="a_replaced_primary_steps_back",
        failure="A primary removes itself, and the new members wait for its ack.",
    ),
    Bug(
        name="vr_quorum_of_last_epoch",
        description="A group that has grown commits with its old, smaller quorum (M-4).",
        module="fusee.vr.reconfig.epochs",
        fragment="    state.quorum = quorum_size(state.member_count)\n",
        instead="",
        level="protocol",
        scenario="epochs_have_quorums_of_their_own",
    ),
    Bug(
        name="vr_replaced_are_forgotten",
        description="The replaced members are not asked for the end of their epoch (M-6).",
        module="fusee.vr.reconfig.epochs",
        fragment="    state.non_voters = before.without(state.table)\n",
        instead="",
        level="protocol",
        scenario="replaced_members_still_answer",
    ),
    Bug(
        name="vr_replaced_counts_itself",
        description="A member that was replaced keeps counting its own vote (M-7).",
        module="fusee.vr.reconfig.epochs",
        fragment="    state.slot = table.place_of(state.incarnation, state.slot)\n",
        instead="""\
    if not state.has_vote:
        state.slot = table.place_of(state.incarnation, state.slot)
""",
        level="protocol",
        scenario="a_replaced_primary_has_no_vote",
        failure="The removal of a member is committed with that member's own vote.",
    ),
    Bug(
        name="vr_undecided_table_counts",
        description="A table is in force as soon as it is in the log (M-9).",
        module="fusee.vr.reconfig.epochs",
        fragment="    if ending is not None and state.commit_op >= ending.start.op:\n",
        instead="    if ending is not None:\n",
        level="protocol",
        scenario="only_decided_tables_count",
        failure="A member restarts, reads an uncommitted member table in which it is alone, and elects itself.",
    ),
    Bug(
        name="vr_far_learner_joins",
        description="A learner becomes a member before it has the log (M-1).",
        module="fusee.vr.reconfig.learners",
        fragment="    return all(\n",
        instead="    return True or all(\n",
        level="protocol",
        scenario="learners_are_near_first",
    ),
    Bug(
        name="vr_level_lost_with_a_member",
        description="A change of members takes the group back to the first level (K-4).",
        module="fusee.vr.reconfig.learners",
        fragment="max(level, state.table.format_level)",
        instead="max(level, 1)",
        level="protocol",
        scenario="a_level_is_never_forgotten",
    ),
    Bug(
        name="vr_newcomers_decide_their_coming",
        description="A new member counts in the quorum that commits its own admission (M-4).",
        module="fusee.vr.reconfig.learners",
        fragment="        state.pending_table.durable[non_voter] = message.durable.op\n",
        instead="""\
        state.pending_table.durable[non_voter] = message.durable.op
        if state.ending is not None:
            from fusee.vr.commit import decide

            state.durable[non_voter] = message.durable.op
            decide(state)
""",
        level="protocol",
        scenario="two_changes_at_once_are_one",
        failure="Two primaries each change one member at the same time, and their quorums do not intersect.",
    ),
    Bug(
        name="vr_shrinks_to_dead_members",
        description="A group shrinks although members that stay are down (M-13).",
        module="fusee.vr.reconfig.learners",
        fragment="    if late_members(state, now_ns):\n        return False\n",
        instead="",
        level="protocol",
        scenario="shrinking_waits_for_those_that_stay",
    ),
    Bug(
        name="vr_two_requests_for_members",
        description="A second membership request replaces the first (M-11).",
        module="fusee.vr.reconfig.learners",
        fragment="        return state.pending_table.members == members and state.pending_table.format_level == level\n",
        instead="""\
        state.pending_table.members = members
        return True
""",
        level="protocol",
        scenario="members_change_one_after_another",
    ),
    Bug(
        name="vr_requests_outlive_their_operator",
        description="A membership request stays in force after its operator has stopped waiting (M-12).",
        module="fusee.vr.reconfig.learners",
        fragment="        and state.pending_table.members == members\n        and state.ending is None\n",
        instead="        and False\n",
        level="protocol",
        scenario="a_late_learner_does_not_join",
    ),
    Bug(
        name="vr_member_known_by_slot",
        description="Any directory that was created for a slot considers itself that slot's member (M-10).",
        module="fusee.vr.reconfig.members",
        fragment="            if member.incarnation == incarnation:\n",
        instead="            if member.slot == slot:\n",
        level="protocol",
        scenario="a_replaced_member_has_no_vote",
    ),
    Bug(
        name="damage_met_by_chance",
        description="Corruption in an open log is not found until the log is opened again (H-5).",
        module="fusee.vr.repair",
        fragment="        if state.others:\n",
        instead="        if not state.others:\n",
        level="protocol",
        scenario="scrubbing_finds_corrupt_batches",
    ),
    Bug(
        name="vr_asks_at_a_fixed_interval",
        description="A lagging replica repeats its request every 20 ms (PG-2).",
        module="fusee.vr.repetition",
        fragment="max(first_ns, grown_ns)",
        instead="first_ns",
        level="progress",
        scenario="requests_back_off",
    ),
    Bug(
        name="vr_any_hint_counts",
        description="A broken connection to any member is treated as the death of the primary (N-11).",
        module="fusee.vr.replica",
        fragment="        is_suspect = slot == state.primary and not state.is_primary\n",
        instead="        is_suspect = not state.is_primary\n",
        level="protocol",
        scenario="a_dead_backup_ends_no_view",
    ),
    Bug(
        name="vr_commit_unmatched",
        description="A backup with an older view's log adopts the primary's commit position (N-6).",
        module="fusee.vr.replica",
        fragment="""\
        if isinstance(message, Commit) or (isinstance(message, Prepare) and may_ask(state, now_ns)):
""",
        instead="""\
        if isinstance(message, Commit) and state.is_normal and not state.is_primary:
            state.commit_op = max(state.commit_op, min(message.commit.op, state.head_op))
        if isinstance(message, Commit) or (isinstance(message, Prepare) and may_ask(state, now_ns)):
""",
        level="protocol",
        scenario="stale_logs_are_replaced",
        failure="A member with a different batch at op 8 hears that op 9 is committed, and applies its own op 8.",
    ),
    Bug(
        name="vr_handover_to_the_next",
        description="A planned handover goes to the next member, not to the chosen one (SD-4).",
        module="fusee.vr.replica",
        fragment="            view_change.enter(state, state.view + ahead, now_ns, ready)",
        instead="            view_change.enter(state, state.view + 1, now_ns, ready)",
        level="protocol",
        scenario="a_handover_reaches_its_target",
    ),
    Bug(
        name="vr_hint_ignored",
        description="A member ignores a broken connection to the primary (N-11).",
        module="fusee.vr.replica",
        fragment="        is_suspect = slot == state.primary and not state.is_primary",
        instead="        is_suspect = False",
        level="protocol",
        scenario="a_broken_connection_is_a_hint",
    ),
    Bug(
        name="vr_jump_to_normal",
        description="A backup enters normal status in a later view on any message from its primary (V-2).",
        module="fusee.vr.replica",
        fragment="""\
        if isinstance(message, Commit) or (isinstance(message, Prepare) and may_ask(state, now_ns)):
            log_install.request_view(state, slot, message.view, ready)
""",
        instead="""\
        if isinstance(message, Prepare | Commit):
            view_change.enter(state, message.view, now_ns, ready)
            state.log_view = state.view
            state.job = None
            state.status = ReplicaStatus.NORMAL
            state.saved_view = state.saved_log_view = state.view
            return True
""",
        level="protocol",
        scenario="stale_logs_are_replaced",
        failure="A member hears from the primary of a later view and follows it with the log of its own view.",
    ),
    Bug(
        name="vr_late_batch_acknowledged",
        description="A member that has left a view still takes and acknowledges the batches of it (V-3).",
        module="fusee.vr.replica",
        fragment="""\
                backup.on_prepare(state, message, now_ns, ready)
""",
        instead="""\
                left = state.view, state.saved_view, state.status
                if message.view == state.log_view:
                    state.view = state.saved_view = state.log_view
                    state.status = ReplicaStatus.NORMAL
                backup.on_prepare(state, message, now_ns, ready)
                state.view, state.saved_view, state.status = left
""",
        level="protocol",
        scenario="reported_logs_take_nothing",
        failure="A member reports its log for the next view, then acknowledges a late batch of the previous view.",
    ),
    Bug(
        name="vr_later_view_waits_its_turn",
        description="A member that keeps requesting batches never requests a later view (V-2).",
        module="fusee.vr.replica",
        fragment="isinstance(message, Commit) or (isinstance(message, Prepare) and may_ask(state, now_ns))",
        instead="isinstance(message, Prepare | Commit) and may_ask(state, now_ns)",
        level="cluster",
        scenario="a_learner_follows_into_the_next_view",
    ),
    Bug(
        name="vr_missed_view_not_entered",
        description="A member that missed a view does not enter it when another asks to leave it.",
        module="fusee.vr.replica",
        fragment="        if isinstance(message, StartView | ExitView):",
        instead="        if isinstance(message, StartView):",
        level="protocol",
        scenario="the_newest_log_view_wins",
    ),
    Bug(
        name="vr_one_hint_is_enough",
        description="One member whose connection to the primary breaks moves on alone (N-11, V-1).",
        module="fusee.vr.replica",
        fragment="        if is_suspect and state.is_normal and exit_view.ask_to_leave(state, now_ns, ready):\n",
        instead="        if is_suspect and state.is_normal:\n",
        level="protocol",
        scenario="one_broken_connection_ends_no_view",
    ),
    Bug(
        name="vr_other_epoch_counts",
        description="A message from a member of another epoch counts in this one (M-5).",
        module="fusee.vr.replica",
        fragment="        if message.epoch != state.epoch and",
        instead="        if isinstance(message, EpochBegun) and",
        level="protocol",
        scenario="votes_belong_to_an_epoch",
    ),
    Bug(
        name="vr_speaks_while_it_reads",
        description="A restarted replica answers the others before it has read its log (R-3).",
        module="fusee.vr.replica",
        fragment="        if state.status in _DEAF:\n            return ready\n",
        instead="",
        level="protocol",
        scenario="a_restarted_member_reads_its_log_first",
        failure="A member votes in a view change before it has read its log.",
    ),
    Bug(
        name="vr_answers_pile_up",
        description="Each repeated request for batches is answered with another megabyte (H-6).",
        module="fusee.vr.resend_limit",
        fragment="    if now_ns < until_ns:\n",
        instead="    if False:\n",
        level="cluster",
        scenario="large_answers_are_sent_once",
    ),
    Bug(
        name="vr_backup_deposes",
        description="A backup that restarts leaves its view, as a primary does (R-3).",
        module="fusee.vr.restart",
        fragment="    elif state.is_primary:",
        instead="    elif state.status is ReplicaStatus.RECOVERING:",
        level="protocol",
        scenario="backups_come_back_quietly",
    ),
    Bug(
        name="vr_old_primary_leads",
        description="A restarted primary leads its stored view again (R-1).",
        module="fusee.vr.restart",
        fragment="""\
    elif state.is_primary:
        enter(state, state.view + 1, now_ns, ready)
""",
        instead="""\
    elif state.is_primary:
        state.status = ReplicaStatus.NORMAL
""",
        level="protocol",
        scenario="a_restarted_primary_steps_back",
        failure="B and C commit a batch without the disk of their primary A. A restarts and leads the same view again.",
    ),
    Bug(
        name="vr_backup_ends_a_doubt",
        description="The head of any member of the view ends a doubt (H-12).",
        module="fusee.vr.rollback_detection",
        fragment=" if state.is_normal and state.is_primary else -1\n",
        instead="\n",
        level="group",
        scenario="only_the_primary_ends_a_doubt",
    ),
    Bug(
        name="vr_copies_not_distinguished",
        description="Two copies of one directory may take part at the same time (L-5).",
        module="fusee.vr.rollback_detection",
        fragment="watermark.boot > state.boot or not _is_own_start(state, watermark)",
        instead="False",
        level="protocol",
        scenario="two_copies_do_not_speak",
    ),
    Bug(
        name="vr_denials_count",
        description="A member's log report counts, although others know that it has acknowledged more (RM-3).",
        module="fusee.vr.rollback_detection",
        fragment="            denying.add(row.slot)\n",
        instead="            pass\n",
        level="protocol",
        scenario="older_copies_are_noticed",
        failure="A member's disk is restored from yesterday's snapshot, and the member denies what it has acknowledged since.",
    ),
    Bug(
        name="vr_doubt_outlasts_repair",
        description="A member stays in doubt about ops that its primary never ordered (H-12).",
        module="fusee.vr.rollback_detection",
        fragment="    _limit_doubt(state, message, ready)\n",
        instead="",
        level="group",
        scenario="a_doubt_ends_at_the_head_of_the_primary",
    ),
    Bug(
        name="vr_set_back_is_believed",
        description="A replica continues after learning that it has forgotten earlier promises (L-5).",
        module="fusee.vr.rollback_detection",
        fragment="            _check_own_row(state, row)\n",
        instead="            pass\n",
        level="protocol",
        scenario="a_restored_disk_cannot_choose_the_log",
    ),
    Bug(
        name="vr_strangers_count",
        description="A process's acks count before it has heard what the others remember of it (RM-2).",
        module="fusee.vr.rollback_detection",
        fragment="    state.strangers.add(slot)\n",
        instead="",
        level="protocol",
        scenario="members_introduce_themselves",
    ),
    Bug(
        name="vr_checkpoint_ahead_of_its_log",
        description="A run store applies committed batches that the replica's own disk lacks (C-2, C-12).",
        module="fusee.vr.state",
        fragment="        return min(self.commit_op, self.durable[self.slot])\n",
        instead="        return self.commit_op\n",
        level="protocol",
        scenario="checkpoints_wait_for_the_disk",
        failure="A checkpoint is made during a view change, and after a crash the log ends before it.",
    ),
    Bug(
        name="vr_read_stays_on_short_path",
        description="A primary stays on the short path while a read waits for a commit (N-16).",
        module="fusee.vr.steady_state",
        fragment="        and not state.reads\n",
        instead="",
        level="protocol",
        scenario="the_short_path_skips_no_work",
    ),
    Bug(
        name="vr_disk_not_asked",
        description="A member does not serve batches that are only on its disk (H-3).",
        module="fusee.vr.tail",
        fragment="""\
        return self.batch is None and self.place is BodyState.DURABLE
""",
        instead="""\
        return False
""",
        level="group",
        scenario="what_memory_lost_is_on_the_disk",
    ),
    Bug(
        name="vr_gap_stays_unnamed",
        description="A repaired batch does not identify its predecessor in the gap (H-9).",
        module="fusee.vr.tail",
        fragment="        self.name(BatchId(batch.op - 1, batch.prev))\n",
        instead="",
        level="group",
        scenario="gaps_in_different_places_are_filled",
    ),
    Bug(
        name="group_split",
        description="A batch is cut at its size limit, even between two record groups of one ticket.",
        module="fusee.vr.tickets",
        fragment="                return start, size",
        instead="                return index, size + ticket_size - len(group)",
        level="full",
        scenario="a_replacement_is_whole",
    ),
    Bug(
        name="vr_patience_taken_at_once",
        description="A primary extends its right to act before the others have extended their timeouts (N-13).",
        module="fusee.vr.timeouts",
        fragment="    adopt(state, min(wanted_ns, LAG_SILENCE_NS_MAX))\n",
        instead="""\
    adopt(state, min(wanted_ns, LAG_SILENCE_NS_MAX))
    state.quorum_ns = 2 * state.silence_ns // 3
""",
        level="protocol",
        scenario="a_primary_stops_before_an_election",
    ),
    Bug(
        name="vr_answers_by_an_old_clock",
        description="A backup replies to its new primary with the timestamp of the old primary's heartbeat.",
        module="fusee.vr.view_change",
        fragment="    state.echo_ns = 0  # It was a time on the previous primary's clock.\n",
        instead="",
        level="protocol",
        scenario="old_answers_are_to_an_old_clock",
    ),
    Bug(
        name="vr_backoff_not_sent",
        description="A primary that paused keeps its back-off to itself (N-14).",
        module="fusee.vr.view_change",
        fragment="            rollback_detection.remind(state, state.others, ready)\n",
        instead="            pass\n",
        level="protocol",
        scenario="a_second_pause_is_survived",
    ),
    Bug(
        name="vr_begins_without_clocks",
        description="A new primary starts to act before it has compared clocks with the others (TM-2).",
        module="fusee.vr.view_change",
        fragment="        clocks.on_report(state, slot, message.clock_us, now_ns)\n",
        instead="",
        level="cluster",
        scenario="one_clock_ends_no_sleep",
    ),
    Bug(
        name="vr_doubt_sits_out",
        description="A member in doubt about the end of its log takes no part in a view change (V-9).",
        module="fusee.vr.view_change",
        fragment="""\
        and not state.rewriting
""",
        instead="""\
        and not state.rewriting
        and state.unknown is None
""",
        level="protocol",
        scenario="members_in_doubt_take_part",
        failure="Two of three members cannot read their last batch and wait for help. The third has everything, but no quorum.",
    ),
    Bug(
        name="vr_early_batches_outlive_the_view",
        description="Out-of-order batches are still buffered after their view has ended (N-4).",
        module="fusee.vr.view_change",
        fragment="    state.early.clear()\n",
        instead="",
        level="protocol",
        scenario="early_batches_belong_to_a_view",
    ),
    Bug(
        name="vr_fetched_counts_as_absent",
        description="A damaged batch that was requested counts as missing when the view ends (V-13).",
        module="fusee.vr.view_change",
        fragment="""\
    if state.job is not None and not state.job.is_under_way:
""",
        instead="""\
    if state.job is not None and not state.job.is_under_way:
        state.tail.replace_after(state.job.base.op, [])
        state.sync_head_from_tail()
""",
        level="protocol",
        scenario="damage_ends_with_the_body",
        failure="A member learns the identity of a batch that it cannot read, never gets the body, and reports that it never had it.",
    ),
    Bug(
        name="vr_fetching_sits_out",
        description="A member does not vote while it fetches a checkpoint (C-8).",
        module="fusee.vr.view_change",
        fragment="""\
        and state.job is None
        and state.writing is None
""",
        instead="""\
        and state.job is None
        and state.checkpoints.fetch is None
        and state.writing is None
""",
        level="protocol",
        scenario="a_fetching_member_still_votes",
    ),
    Bug(
        name="vr_gap_is_a_nack",
        description="A member reports its log up to a gap, and denies the rest (H-10).",
        module="fusee.vr.view_change",
        fragment="        unknown_op, unknown_op_max = min(unknown_op or gap_op, gap_op), max(unknown_op_max, head_op)\n",
        instead="",
        level="group",
        scenario="a_gap_is_no_nack",
    ),
    Bug(
        name="vr_late_member_gives_all_views_on",
        description="A lagging member passes on views that cannot make progress without it (V-15).",
        module="fusee.vr.view_change",
        fragment="    if state.slot in near or len(near) < state.quorum:",
        instead="    if state.slot in near or not near:",
        level="protocol",
        scenario="a_lagging_member_leads_if_needed",
    ),
    Bug(
        name="vr_late_member_keeps_the_view",
        description="A lagging member makes all others wait until it can be primary (V-15).",
        module="fusee.vr.view_change",
        fragment="        view = _next_up_to_date_view(state, believed, choice.commit)",
        instead="        view = None",
        level="protocol",
        scenario="a_lagging_candidate_is_skipped",
    ),
    Bug(
        name="vr_late_report_counts",
        description="A report for an earlier view counts for the present one (VOL-1).",
        module="fusee.vr.view_change",
        fragment="    if message.view != state.view or not state.is_primary:\n",
        instead="    if not state.is_primary:\n",
        level="protocol",
        scenario="late_reports_are_void",
    ),
    Bug(
        name="vr_log_cut_on_rumour",
        description="A replica truncates its log to the commit position on hearing of a later view (V-4).",
        module="fusee.vr.view_change",
        fragment="    state.leaving.clear()\n",
        instead="""\
    state.tail.replace_after(state.commit_op, [])
    state.sync_head_from_tail()
    state.durable[state.slot] = min(state.durable_op, state.commit_op)
    state.leaving.clear()
""",
        level="protocol",
        scenario="logs_are_kept_until_they_are_replaced",
        failure="A member hears of a later view and truncates its log to its commit position. The later view never starts.",
    ),
    Bug(
        name="vr_log_view_without_epoch",
        description="Log views of two epochs are compared (M-3).",
        module="fusee.vr.view_change",
        fragment="    if state.log_view < state.table.view:\n",
        instead="    if False:\n",
        level="protocol",
        scenario="log_views_count_with_their_epoch",
    ),
    Bug(
        name="vr_votes_outlive_the_view",
        description="Votes for an earlier view count for a later one (VOL-1).",
        module="fusee.vr.view_change",
        fragment="""\
    state.changes.clear()
    state.clocks_us""",
        instead="    state.clocks_us",
        level="protocol",
        scenario="votes_belong_to_a_view",
    ),
    Bug(
        name="vr_word_outlives_a_missed_view",
        description="An operator's decision to drop a batch applies to a batch of a later view (V-14).",
        module="fusee.vr.view_change",
        fragment="""\
        state.newest_reported_log_view, state.given_up = message.log_view, None
""",
        instead="""\
        state.newest_reported_log_view = message.log_view
""",
        level="protocol",
        scenario="a_word_ends_with_the_next_view",
    ),
)
