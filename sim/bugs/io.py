"""Deliberate bugs in `fusee.io`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="both_call_for_ever",
        description="A replica connects to its peer again, although the peer has connected in the meantime.",
        module="fusee.io.net.peers",
        fragment="            if not agreed:\n",
        instead="            if not agreed or slot > self.me.slot:\n",
        level="cluster",
        scenario="a_learner_keeps_its_connection",
    ),
    Bug(
        name="redirect_is_ignored",
        description="A replica that an operator has redirected still calls the old addresses (M-15).",
        module="fusee.io.net.peers",
        fragment="new.get(slot) or address for",
        instead="address for",
        level="members",
        scenario="all_replicas_change_their_addresses",
    ),
    Bug(
        name="end_of_a_line_unheard",
        description="The application learns of a closed connection only with the next message.",
        module="fusee.io.net.rpc",
        fragment="""\
        channel.has_ended = True
        self._up.ring()
""",
        instead="""\
        channel.has_ended = True
""",
        level="cluster",
        scenario="waiters_survive_a_broken_connection",
    ),
    Bug(
        name="founded_without_doubt",
        description="The new members of a group that is founded on a log act as if there had been no log (L-3).",
        module="fusee.io.wal.bootstrap",
        fragment="""\
        unknown=UncertainOps(1, 0, founded.head.op) if founded.head.op else None,
""",
        instead="""\
        unknown=None,
""",
        level="group",
        scenario="groups_are_founded_on_a_log",
        failure="New members know nothing of an existing log and agree on that, so the log is lost.",
    ),
    Bug(
        name="newer_spare_used",
        description="A spare segment is used although it is from a boot that the superblock does not know.",
        module="fusee.io.wal.files",
        fragment="    if header.first_seq > superblock.seq_floor:",
        instead="    if header.first_seq > superblock.seq_floor and not is_ours:",
        level="byte",
        scenario="spares_of_unknown_boots_are_refused",
    ),
    Bug(
        name="superblock_one_copy",
        description="An update of the superblock is done when one copy is written (R-4).",
        module="fusee.io.wal.files",
        fragment="""\
    verified = yield from copy_writes(device, stored, range(sb.COPY_COUNT))
    if verified < sb.WRITE_QUORUM:
""",
        instead="""\
    yield sb.copy_offset(0), sb.encode_copy(stored, 0)
    verified = sb.COPY_COUNT - len(sb.not_as_written(read_copies(device), stored))
    if verified < 1:
""",
        level="byte",
        scenario="promises_survive_the_boot",
    ),
    Bug(
        name="superblock_repair_believed",
        description="A repaired superblock copy is not read back.",
        module="fusee.io.wal.files",
        fragment="        bad = sb.not_as_written(read_copies(device), stored)\n",
        instead="        bad = []\n",
        level="byte",
        scenario="copies_are_read_back",
    ),
    Bug(
        name="segment_named_before_made",
        description="The next segment is entered in the superblock when it is planned, before its file is there.",
        module="fusee.io.wal.log_base",
        fragment="""\
        return self._writer.plan_next(is_needed=is_needed)
""",
        instead="""\
        preparation = self._writer.plan_next(is_needed=is_needed)
        if preparation is not None:
            import msgspec
            number = preparation.header.number
            self.save_superblock(msgspec.structs.replace(self.superblock, segment_max=number))
        return preparation
""",
        level="full",
        scenario="segments_are_made_before_they_are_named",
    ),
    Bug(
        name="fill_ignores_the_log",
        description="The fill of a new segment pauses even when it is late (S-24).",
        module="fusee.io.wal.paced_fill",
        fragment="if due_share() < 1 and due_pieces() < PIECES_AT_ONCE_MAX:",
        instead="if True:",
        level="full",
        scenario="a_fill_keeps_up_with_the_log",
    ),
    Bug(
        name="gap_written_as_one_block",
        description="A rebuilt log has one block for a gap of any length (S-23).",
        module="fusee.io.wal.rebuild",
        fragment="        for op in ops[1:]:\n",
        instead="        for op in ops[:0]:\n",
        level="group",
        scenario="a_rebuilt_log_is_as_long_as_its_ops",
    ),
    Bug(
        name="checkpoint_without_its_batch",
        description="The superblock does not record the batch after which the log begins (C-9).",
        module="fusee.io.wal.replica",
        fragment="""\
        bracket.begins_at = LogBase(*place, base.op, base.hash, *after, log_gen + 1)
""",
        instead="""\
        bracket.begins_at = LogBase(*place, base.op, bytes(16), *after, log_gen + 1)
""",
        level="group",
        scenario="a_checkpoint_ends_the_old_log",
    ),
    Bug(
        name="copy_without_a_seal",
        description="A repaired batch is appended without a seal that records the log's last batch.",
        module="fusee.io.wal.replica",
        fragment="""\
        yield from self._write_frames([frame, self._new_seal()], places)
""",
        instead="""\
        yield from self._write_frames([frame], places)
""",
        level="group",
        scenario="copies_do_not_hide_what_was_last",
    ),
    Bug(
        name="non_voters_end_with_the_process",
        description="A replica that restarts before its epoch has begun no longer admits the replaced members (M-6).",
        module="fusee.io.wal.replica",
        fragment="outside=dropped if is_member else own,",
        instead="outside=() if is_member else own,",
        level="cluster",
        scenario="the_replaced_hand_on_after_a_restart",
    ),
    Bug(
        name="installed_in_place",
        description="The log of a new view is written over the batches that it replaces (I-1, B-4).",
        module="fusee.io.wal.replica",
        fragment="""\
        content.bracket = bracket = Bracket(log_gen, base, writer.header.number)
""",
        instead="""\
        content.bracket = bracket = Bracket(log_gen, base, writer.header.number)
        replaced = content.log.place_of(base.op + 1)
        if replaced is not None and replaced.segment == self._writer.header.number:
            self._writer.offset = replaced.offset
""",
        level="group",
        scenario="old_log_is_intact_until_replaced",
        failure="The log of a new view is written over the old one. Power fails halfway, and both are lost.",
    ),
    Bug(
        name="late_promise_parts_the_pair",
        description="A superblock write that was queued behind a bracket restores the old log view (S-16).",
        module="fusee.io.wal.replica",
        fragment="""\
        if content.view > log_view:
""",
        instead="""\
        if content.view > log_view > duty.view:
""",
        level="group",
        scenario="late_promises_keep_the_pair",
    ),
    Bug(
        name="log_before_its_store",
        description="One superblock write starts the log at a checkpoint, and only the next names its store (C-3).",
        module="fusee.io.wal.replica",
        fragment="""\
            checkpoint=checkpoint,
            store_op=checkpoint.op,
            ts_us=max(before.ts_us, checkpoint.ts_us),
        )
        yield from self._save(superblock)
""",
        instead="""\
            ts_us=max(before.ts_us, checkpoint.ts_us),
        )
        yield from self._save(superblock)
        named = {"checkpoint": checkpoint, "store_op": checkpoint.op}
        yield from self._save(msgspec.structs.replace(superblock, **named))
""",
        level="group",
        scenario="a_store_and_its_log_change_together",
        failure="State and position are saved separately. After a crash in between, a batch is applied twice.",
    ),
    Bug(
        name="old_log_behind_a_checkpoint",
        description="A log that begins at a checkpoint is read from where the old one began (C-6).",
        module="fusee.io.wal.replica",
        fragment="""\
            base=base,
            log_view=duty.view,
""",
        instead="""\
            log_view=duty.view,
""",
        level="group",
        scenario="a_checkpoint_ends_the_old_log",
        failure="A checkpoint is installed, but the old log after it is kept and replayed after a crash.",
    ),
    Bug(
        name="open_superblock_not_repaired",
        description="A running replica leaves the bad copies of its superblock as they are (H-14).",
        module="fusee.io.wal.replica",
        fragment="            if bad := sb.repair_order(read_copies(device), stored):",
        instead="            if bad := sb.repair_order(read_copies(device)[:1], stored):",
        level="cluster",
        scenario="superblocks_are_repaired_in_service",
        equivalent="Random seeds damage these bytes only while a replica is down.",
    ),
    Bug(
        name="replaced_directory_refused",
        description="A directory that knows it has been replaced does not open again (M-6).",
        module="fusee.io.wal.replica",
        fragment="outside=dropped if is_member else own,",
        instead="outside=dropped if is_member else superblock.outside,",
        level="cluster",
        scenario="the_replaced_hand_on_after_a_restart",
    ),
    Bug(
        name="barred_directory_opened",
        description="A directory that was detected as a restored copy opens again (L-5).",
        module="fusee.io.wal.replica_open",
        fragment="    if superblock.role is Role.BARRED:\n",
        instead="    if superblock.role is Role.BLANK:\n",
        level="cluster",
        scenario="copies_stay_barred",
    ),
    Bug(
        name="doubt_left_uncovered",
        description="A replica records that the end of its log is in doubt, but does not overwrite that end.",
        module="fusee.io.wal.replica_open",
        fragment="""\
    if not end.is_certain:
""",
        instead="""\
    if not end.is_certain and end.is_certain:
""",
        level="group",
        scenario="resolved_doubts_stay_resolved",
    ),
    Bug(
        name="empty_directory_formatted",
        description="A replica that finds no superblock creates a new one (L-1).",
        module="fusee.io.wal.replica_open",
        fragment="""\
    loaded = load_superblock(device)
    if loaded is None:
""",
        instead="""\
    loaded = load_superblock(device)
    if loaded is None:
        from fusee.io.wal.files import NewGroup, format_directory
        from fusee.log.superblock import Member
        table = tuple(Member(slot, "", "", bytes([slot + 1]) * 16) for slot in range(3))
        format_directory(device, NewGroup(bytes(16), bytes(16), members=table), now_us=0)
        loaded = load_superblock(device)
    if loaded is None:
""",
        level="group",
        scenario="empty_directories_are_nobodys",
        failure="A member is started on an empty volume, and formats it.",
    ),
    Bug(
        name="acked_position_not_written",
        description="Every frame records that nothing was durable before it (S-1).",
        module="fusee.io.wal.standalone",
        fragment="""\
            durable_op=durable_op,
            op=op,
""",
        instead="""\
            durable_op=0,
            op=op,
""",
        level="byte",
        scenario="missing_durable_batches_are_detected",
    ),
    Bug(
        name="doubt_left_behind",
        description="A log whose end is in doubt continues in the next segment without overwriting that end (S-13).",
        module="fusee.io.wal.standalone",
        fragment="            if writer.would_skip_uncertain_frame:",
        instead="            if writer.would_skip_uncertain_frame and False:",
        level="byte",
        scenario="doubts_are_not_left_behind",
    ),
    Bug(
        name="doubt_not_read_again",
        description="An end that is in doubt is overwritten without being read again.",
        module="fusee.io.wal.standalone",
        fragment="        end = scan.confirm(device.read)",
        instead="        end = scan.end",
        level="byte",
        scenario="doubtful_ends_are_read_twice",
    ),
    Bug(
        name="segment_not_entered",
        description="A new segment is not entered in the superblock.",
        module="fusee.io.wal.standalone",
        fragment="""\
                self.save_superblock(msgspec.structs.replace(self.superblock, segment_max=number))
""",
        instead="""\
                self.save_superblock(self.superblock)
""",
        level="byte",
        scenario="missing_segments_are_missed",
    ),
    Bug(
        name="trim_before_base_saved",
        description="A trim renames segments first and saves the new base of the log second.",
        module="fusee.io.wal.standalone",
        fragment="""\
        self.save_superblock(msgspec.structs.replace(superblock, base=trim.base))
        try:
            for header in trim.headers:
                retire_segment(self._device, header.number)
        except BaseException as error:
            self.fail(error)
            raise
""",
        instead="""\
        try:
            for header in trim.headers:
                retire_segment(self._device, header.number)
        except BaseException as error:
            self.fail(error)
            raise
        self.save_superblock(msgspec.structs.replace(superblock, base=trim.base))
""",
        level="byte",
        scenario="trims_may_be_cut_off",
    ),
    Bug(
        name="write_retried",
        description="A failed write is retried, and the second result is trusted (S-8).",
        module="fusee.io.wal.standalone",
        fragment="""\
        self._submitter.submit(writer.file, offset, buffer, self._written)
""",
        instead="""\
        def retried(error: BaseException | None) -> None:
            if error is None:
                self._written(None)
            else:
                self._submitter.submit(writer.file, offset, buffer, self._written)

        self._submitter.submit(writer.file, offset, buffer, retried)
""",
        level="full",
        scenario="a_failed_write_is_the_end",
        failure="A flush fails and its retry succeeds, but the data is lost anyway.",
    ),
    Bug(
        name="open_segments_not_checked",
        description="A running replica does not check the headers of its segments (H-13).",
        module="fusee.io.wal.trial_open",
        fragment="            if number >= log.superblock.base.segment:",
        instead="            if number > log.segment:",
        level="cluster",
        scenario="damaged_logs_are_reported",
        equivalent="Random seeds damage these bytes only while a replica is down.",
    ),
    Bug(
        name="repair_taken_for_whole_log",
        description="A log counts as whole once its batches are repaired (H-13).",
        module="fusee.io.wal.trial_open",
        fragment="        return self._files.fault or self._frames.fault",
        instead="        return self._files.fault",
        level="cluster",
        scenario="damaged_logs_are_reported",
        equivalent="Random seeds damage these bytes only while a replica is down.",
    ),
)
