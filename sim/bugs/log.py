"""Deliberate bugs in `fusee.log`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="payload_hash_not_checked",
        description="The content of a batch is not compared with the hash in its header.",
        module="fusee.log.batch",
        fragment="""\
    if blake2b(payload, digest_size=16).digest() != head.payload_hash:
        raise BadBatch(BatchFault.PAYLOAD_DAMAGED)
""",
        instead="",
        level="byte",
        scenario="rot_is_never_data",
    ),
    Bug(
        name="doubt_not_noted",
        description="A boot that drops a damaged batch does not note that it may have acknowledged it (S-11).",
        module="fusee.log.boot",
        fragment="    if not end.is_certain:",
        instead="    if not end.is_certain and unknown is not None:",
        level="byte",
        scenario="damaged_ends_are_in_doubt",
    ),
    Bug(
        name="doubt_of_one_batch",
        description="A replica doubts only one batch, however long the damage at the end of its log is (S-20).",
        module="fusee.log.boot",
        fragment="""\
        last_op = max(end.doubt_op, 0 if unknown is None else unknown.last_op)
""",
        instead="""\
        last_op = 0 if unknown is None else unknown.last_op
""",
        level="group",
        scenario="doubts_are_as_long_as_the_damage",
    ),
    Bug(
        name="group_time_goes_back",
        description="The group time of the last batch is not carried over into the next boot.",
        module="fusee.log.boot",
        fragment="        ts_us=max(superblock.ts_us, end.ts_us),",
        instead="        ts_us=superblock.ts_us,",
        level="byte",
        scenario="damaged_ends_are_in_doubt",
    ),
    Bug(
        name="seq_gap_forgotten",
        description="A boot continues numbering frames right after the last frame that it found.",
        module="fusee.log.boot",
        fragment="""\
        seq_floor=max(superblock.seq_floor, end.local_seq, end.seq_max) + SEQ_GAP,
""",
        instead="        seq_floor=max(superblock.seq_floor, end.local_seq + 1, end.seq_max + 1),",
        level="byte",
        scenario="boots_begin_above_everything",
    ),
    Bug(
        name="unnoted_segment_forgotten",
        description="A segment that a crash left out of the superblock is not added at the next boot.",
        module="fusee.log.boot",
        fragment="        segment_max = max(segment_max, newest_segment)",
        instead="        segment_max = max(segment_max, end.write_segment)",
        level="byte",
        scenario="unnoted_segments_are_noted",
    ),
    Bug(
        name="member_write_proves_itself",
        description="A batch counts as proof that earlier batches of the same write were durable.",
        module="fusee.log.bracket",
        fragment="        return envelope.log_gen % 2 == 0 and envelope.durable_op == envelope.op - 1",
        instead="        return envelope.log_gen % 2 == 0",
        level="group",
        scenario="torn_writes_end_where_they_tore",
    ),
    Bug(
        name="log_begins_where_it_was_replaced",
        description="A log may be trimmed to any segment, even inside a part that a later view replaced (I-1, C-9, I-7).",
        module="fusee.log.content",
        fragment="""\
        shared = [base for base in before if base.op <= bracket.stretch.base.op]
""",
        instead="""\
        shared = before
""",
        level="group",
        scenario="logs_begin_where_they_still_count",
        failure="A log was truncated below a checkpoint. Recovery skips the truncation, and the dropped batches come back.",
    ),
    Bug(
        name="misread_taken_for_loss",
        description="A durable batch that fails on the first read is reported as lost.",
        module="fusee.log.index",
        fragment="            frame = _retry_read(read, walk)",
        instead="""\
            place = f"{walk.window.file}, byte {walk.offset}, op {walk.chain.op + 1}"
            raise AcknowledgedDataLost(f"{place}: a durable batch cannot be read back", [place])""",
        level="byte",
        scenario="reads_are_tried_again",
    ),
    Bug(
        name="bracket_decides",
        description="A replica takes its commit position from a bracket that is not in force (S-17).",
        module="fusee.log.recovery.assembler",
        fragment="""\
        stretch.commit_op = max(stretch.commit_op, batch.commit_op)
""",
        instead="""\
        self.content.log.commit_op = max(self.content.log.commit_op, batch.commit_op)
""",
        level="group",
        scenario="open_brackets_decide_nothing",
    ),
    Bug(
        name="bracket_lies_on_the_last_whole_log",
        description="A bracket whose start is lost is applied to the last log that was fully readable (S-19).",
        module="fusee.log.recovery.assembler",
        fragment="""\
            self.settle(note.log_gen, note.base)
""",
        instead="""\
""",
        level="group",
        scenario="brackets_lie_on_damaged_brackets",
    ),
    Bug(
        name="log_cut_before_its_successor",
        description="A log is truncated before its replacement has been written (I-1).",
        module="fusee.log.recovery.assembler",
        fragment="""\
                self.content.bracket = Bracket(envelope.log_gen, note.base, place.segment)
                self._may""",
        instead="""\
                self.content.bracket = Bracket(envelope.log_gen, note.base, place.segment)
                self.content.log.replace_after(self.content.bracket.stretch)
                self._may""",
        level="group",
        scenario="logs_are_not_cut_first",
        failure="The end of a log is first truncated and then rewritten, and power fails in between.",
    ),
    Bug(
        name="chain_check_skipped",
        description="A frame counts as the next one if its batch fits, without checking the frame chain (S-2).",
        module="fusee.log.recovery.chain",
        function="Chain.is_continued_by",
        instead="""\
def is_continued_by(self, envelope: Envelope) -> bool:
    return envelope.boot_count <= self.boot_count_max
""",
        level="byte",
        scenario="dropped_frames_stay_dropped",
        failure="A crashed process's second write fits the log again once its predecessor has been rewritten.",
    ),
    Bug(
        name="overwritten_frame_counts",
        description="When an overwritten frame reappears, the newer frame after it is treated as stale (S-18).",
        module="fusee.log.recovery.chain",
        fragment="return is_later and follows_another and begins_write(envelope)",
        instead="return False",
        level="byte",
        scenario="overwritten_frames_stay_gone",
    ),
    Bug(
        name="acked_position_ignored",
        description="Recovery ignores the durable position that a later frame records (S-12).",
        module="fusee.log.recovery.damage",
        fragment="        if envelope.durable_op > chain.op:",
        instead="        if envelope.durable_op > envelope.op:",
        level="byte",
        scenario="missing_durable_batches_are_detected",
    ),
    Bug(
        name="batch_behind_seal_dropped",
        description="A damaged seal ends the log, even if the next batch is intact.",
        module="fusee.log.recovery.damage",
        fragment="    if evidence.next_batch is not None and may_be_seal:",
        instead="    if evidence.next_batch is not None and evidence.witness is not None:",
        level="byte",
        scenario="batches_behind_damaged_seals_are_missed",
    ),
    Bug(
        name="boot_of_frame_not_known",
        description="A frame from a boot that the superblock does not know is treated as stale.",
        module="fusee.log.recovery.damage",
        fragment="""\
    if envelope.boot_count > chain.boot_count_max or envelope.accept_view > chain.view_max:
""",
        instead="""\
    if envelope.accept_view > chain.view_max:
""",
        level="byte",
        scenario="superblocks_know_every_boot",
    ),
    Bug(
        name="damage_taken_for_torn",
        description="A last frame with a bad checksum is treated as a torn write (S-9).",
        module="fusee.log.recovery.damage",
        fragment="    known = EndClass.FAULTY if finding.case == 4 else EndClass.UNKNOWN",
        instead="    known = EndClass.TORN",
        level="byte",
        scenario="damaged_ends_are_in_doubt",
    ),
    Bug(
        name="damaged_batch_taken_for_seal",
        description="A damaged frame is treated as a seal, although its header says that it is a batch.",
        module="fusee.log.recovery.damage",
        fragment="    may_be_seal = finding.identity is None and not finding.has_older_unit",
        instead="    may_be_seal = not finding.has_older_unit",
        level="byte",
        scenario="old_batches_are_not_taken_for_the_next",
    ),
    Bug(
        name="damaged_seal_taken_for_torn",
        description="A damaged seal is treated as torn because it carries no batch, so later frames are dropped.",
        module="fusee.log.recovery.damage",
        fragment="""\
        reason = "a damaged seal, and nothing proves that no batch followed it"
        return DamageFinding(5, reason, envelope=envelope)
""",
        instead="""\
        return DamageFinding(2, "a damaged seal, which carries no batch")
""",
        level="byte",
        scenario="batches_behind_damaged_seals_are_missed",
    ),
    Bug(
        name="in_flight_taken_for_torn",
        description="A damaged batch counts as torn if the next one was in flight at the same time.",
        module="fusee.log.recovery.damage",
        fragment="        return (EndClass.TORN if finding.has_older_unit else EndClass.FAULTY), 10, text\n",
        instead="        return EndClass.TORN, 10, text\n",
        level="byte",
        scenario="company_is_no_proof_of_a_torn_write",
        failure="Two concurrent writes were both acknowledged. The first is corrupted, and the second is taken as proof that the first was torn.",
    ),
    Bug(
        name="lost_seal_taken_for_end",
        description="A seal that the disk has lost ends the log, although the next batch follows (S-7).",
        module="fusee.log.recovery.damage",
        fragment="                after_lost_seal = place",
        instead="                after_lost_seal = None",
        level="byte",
        scenario="lost_seals_are_detected",
    ),
    Bug(
        name="torn_taken_for_damage",
        description="A unit that was never written does not count as proof that the frame is torn.",
        module="fusee.log.recovery.damage",
        fragment="    return any(is_older(seq, newest_seq) for seq in seqs)",
        instead="    return all(is_older(seq, newest_seq) for seq in seqs)",
        level="byte",
        scenario="torn_ends_are_certain",
        failure="Power fails everywhere while a batch is written. Each torn copy counts as damage, so no member may drop it.",
    ),
    Bug(
        name="view_of_torn_frame_not_known",
        description="Only intact frames are checked for a view that the superblock does not know (S-5).",
        module="fusee.log.recovery.damage",
        fragment="""\
    if envelope.boot_count > chain.boot_count_max or envelope.accept_view > chain.view_max:
""",
        instead="""\
    if envelope.boot_count > chain.boot_count_max:
""",
        level="byte",
        scenario="superblocks_know_every_view",
    ),
    Bug(
        name="any_later_frame_proves_a_write",
        description="Any frame that follows an interrupted write proves that it was complete (S-25).",
        module="fusee.log.recovery.replica_scan",
        fragment="                if begins_write(later):",
        instead="                if later.op > envelope.op:",
        level="group",
        scenario="interrupted_writes_stay_dropped",
    ),
    Bug(
        name="bracket_without_its_view",
        description="After a crash before the superblock write, a bracket is in force under the old log view.",
        module="fusee.log.recovery.replica_scan",
        fragment="""\
            log_view=content.view,
""",
        instead="""\
            log_view=superblock.log_view,
""",
        level="group",
        scenario="brackets_bring_their_log_view",
    ),
    Bug(
        name="damaged_batch_overwritten",
        description="The next write overwrites a damaged last batch (S-15, B-4).",
        module="fusee.log.recovery.replica_scan",
        fragment="""\
        self._offset += size_bytes
""",
        instead="""\
        self._offset += 0 if body is None else size_bytes
""",
        level="group",
        scenario="damage_is_never_overwritten",
        failure="The next write overwrites a damaged batch and is torn, so it looks as if nothing had ever been written there.",
    ),
    Bug(
        name="gap_inside_a_write_rebuilt",
        description="A log is rebuilt whenever a gap ends inside an older view's write (S-25).",
        module="fusee.log.recovery.replica_scan",
        fragment="            if later.prev_local == envelope.hash:",
        instead="            if later.prev_local == envelope.prev_local:",
        level="group",
        scenario="gaps_may_end_inside_a_write",
        equivalent="A rebuild costs time and space, but keeps every batch that the scan would have found.",
    ),
    Bug(
        name="hole_ends_the_log",
        description="A replica's log ends at the first unreadable batch, even if intact batches follow (S-14).",
        module="fusee.log.recovery.replica_scan",
        fragment="""\
        if later is None and (is_torn or envelope is None):
""",
        instead="""\
        if is_torn or envelope is None:
""",
        level="group",
        scenario="damage_inside_a_log_is_kept",
        failure="A bit flips in the middle of a log, and recovery treats that as the end of the log.",
    ),
    Bug(
        name="lost_end_before_a_checkpoint",
        description="A log continues from its last readable batch, although its checkpoint is ahead of that (C-2).",
        module="fusee.log.recovery.replica_scan",
        fragment="""\
        if content.log.head.op < checkpoint.op and not is_certain:
""",
        instead="""\
        if content.log.head.op > checkpoint.op and not is_certain and not checkpoint.op:
""",
        level="group",
        scenario="a_checkpoint_covers_a_lost_end",
    ),
    Bug(
        name="member_witness_ignored",
        description="A stale unit ends a replica's log, although later frames prove that it was durable.",
        module="fusee.log.recovery.replica_scan",
        fragment="""\
            if not proves or begins_write(envelope) or envelope.durable_op >= first_op:
""",
        instead="""\
            if not proves:
""",
        level="group",
        scenario="lost_writes_are_damage",
    ),
    Bug(
        name="open_bracket_taken",
        description="A bracket is in force though its end was never written (I-1).",
        module="fusee.log.recovery.replica_scan",
        fragment="""\
        if content.log_gen == superblock.log_gen:
""",
        instead="""\
        if content.bracket is not None:
            content.adopt(content.bracket)
            return
        if content.log_gen == superblock.log_gen:
""",
        level="group",
        scenario="brackets_count_when_they_are_closed",
    ),
    Bug(
        name="segment_begins_behind_a_gap",
        description="A log may be trimmed to a segment whose preceding batch is unknown.",
        module="fusee.log.recovery.replica_scan",
        fragment="is_clear = not self._assembly.may_miss_batch",
        instead="is_clear = True",
        level="group",
        scenario="logs_begin_where_their_head_is_known",
    ),
    Bug(
        name="unreadable_end_taken_for_torn",
        description="A member's log ends for certain before a block that cannot be read (S-9).",
        module="fusee.log.recovery.replica_scan",
        fragment="is_certain = finding.has_older_unit and not self._assembly.may_miss_batch",
        instead="is_certain = not self._assembly.may_miss_batch",
        level="group",
        scenario="used_files_keep_their_damage",
    ),
    Bug(
        name="lost_blocks_not_counted",
        description="A rebuilt log claims to end for certain at its last intact batch (S-22).",
        module="fusee.log.recovery.salvage",
        fragment="                self.last_op += 1\n",
        instead="                pass\n",
        level="group",
        scenario="a_lost_segment_is_in_doubt",
    ),
    Bug(
        name="salvage_takes_any_batch",
        description="A rebuilt log accepts any intact batch that is found for an op (S-21).",
        module="fusee.log.recovery.salvage",
        fragment="        proven = [one for one in found.values() if op <= proven_op[one.view]]\n",
        instead="        proven = list(found.values())\n",
        level="group",
        scenario="salvage_keeps_no_dropped_batch",
    ),
    Bug(
        name="short_segment_read",
        description="A segment that is shorter than it was made is read as if zeros followed.",
        module="fusee.log.recovery.standalone_scan",
        fragment="        is_whole = len(read(header.file, last, BLOCK_SIZE)) == BLOCK_SIZE",
        instead="        is_whole = len(read(header.file, last, BLOCK_SIZE)) <= BLOCK_SIZE",
        level="byte",
        scenario="segments_are_whole",
    ),
    Bug(
        name="vouch_ignored",
        description="A log that ends before the batch its superblock vouches for is opened (I-4).",
        module="fusee.log.recovery.standalone_scan",
        fragment="        if durable_op > chain.op:",
        instead="        if durable_op > chain.op and evidence.is_later_frame:",
        level="byte",
        scenario="vouches_are_kept",
    ),
    Bug(
        name="witnesses_not_searched_again",
        description="The second read of an end in doubt does not search for later frames that prove it durable.",
        module="fusee.log.recovery.standalone_scan",
        fragment="""\
            second = self._close(again)
""",
        instead="""\
            second = first
""",
        level="byte",
        scenario="doubtful_ends_are_read_twice",
    ),
    Bug(
        name="logs_follow_their_marks",
        description="A log is trimmed to the second-last mark, however little of it that leaves (C-15).",
        module="fusee.log.retained_length",
        fragment="    left_bytes = kept_bytes // 2",
        instead="    left_bytes = 0",
        level="cluster",
        scenario="marks_trim_only_old_segments",
    ),
    Bug(
        name="fill_as_new_as_frames",
        description="A new segment is prefilled with tags that are as new as its first frame (S-6).",
        module="fusee.log.segment",
        fragment="    base = tag_base(header.first_seq - 1, header.file_key)",
        instead="    base = tag_base(header.first_seq, header.file_key)",
        level="byte",
        scenario="new_logs_are_empty",
    ),
    Bug(
        name="recycled_file_rekeyed",
        description="A recycled segment gets a new key, so its old tags no longer prove anything.",
        module="fusee.log.segment",
        fragment="""\
    return msgspec.structs.replace(header, number=number, life=header.life + 1, first_seq=first_seq)
""",
        instead="""\
    key = header.file_key ^ number
    return msgspec.structs.replace(
        header, number=number, file_key=key, life=header.life + 1, first_seq=first_seq
    )
""",
        level="byte",
        scenario="recycled_frames_are_ignored",
        failure="A file is recycled, and its old content is still readable.",
    ),
    Bug(
        name="chain_begins_anew",
        description="The frame after a torn end does not link to the previous frame (I-8).",
        module="fusee.log.segment_writer",
        fragment="        self.prev_local = end.prev_local\n",
        instead="        self.prev_local = end.prev_local if end.case == 1 else bytes(16)\n",
        level="byte",
        scenario="the_chain_continues_after_a_torn_end",
        failure="After a torn batch the log's hash chain starts again, and forks.",
    ),
    Bug(
        name="full_trim_keeps_the_prepared_segment",
        description="A full trim ends in a segment that was recycled before it began (S-26).",
        module="fusee.log.segment_writer",
        fragment="self.header.number + 1 + is_next_taken",
        instead="self.header.number + 1",
        level="byte",
        scenario="full_trims_may_be_cut_off",
    ),
    Bug(
        name="full_trim_recycles_a_spare",
        description="A full trim takes a recycled segment for a fresh one, so old frames stay (S-26).",
        module="fusee.log.segment_writer",
        fragment=" and not self.fresh_from:",
        instead=":",
        level="byte",
        scenario="full_trims_may_be_cut_off",
    ),
    Bug(
        name="out_of_order_completion_counts",
        description="A completed write makes all earlier writes count as durable (S-3).",
        module="fusee.log.standalone_writer",
        fragment="                if write.local_seq == local_seq:",
        instead="                if write.local_seq <= local_seq:",
        level="byte",
        scenario="writes_are_durable_in_order",
        failure="The second of two writes completes first and is acknowledged, and then power fails.",
        equivalent="""The driver ships one write at a time, so there is none before it. The writer and the format allow two; the day a driver ships two, seeds will catch this.""",
    ),
    Bug(
        name="trim_one_too_many",
        description="A trim removes the segment whose last batch is still needed.",
        module="fusee.log.standalone_writer",
        fragment="            is_needed = after.base.op >= before_op or",
        instead="            is_needed = after.base.op > before_op or",
        level="byte",
        scenario="trims_keep_what_is_needed",
    ),
    Bug(
        name="lone_seal_names_a_batch",
        description="A log is trimmed to a standalone engine's seal, which names no batch.",
        module="fusee.log.start_points",
        fragment="before = content.log.head  #",
        instead="before = batch if kind == FrameKind.SEAL else content.log.head  #",
        level="group",
        scenario="founding_logs_can_be_trimmed",
    ),
    Bug(
        name="superblock_by_position",
        description="The superblock copy that is written first is assumed to be the newest.",
        module="fusee.log.superblock",
        fragment="    chosen = max(agreed, key=lambda copy: copy.sequence)",
        instead="    chosen = good[0]",
        level="byte",
        scenario="superblocks_never_go_back",
        failure="The newest copy of the superblock is corrupted and an older one is used, so a promise goes back.",
    ),
    Bug(
        name="superblock_quorum_of_one",
        description="One good copy of the superblock is enough.",
        module="fusee.log.superblock",
        fragment="""\
    agreed = [copy for copy in good if checksums.count(copy.checksum) >= OPEN_QUORUM]
""",
        instead="""\
    agreed = [copy for copy in good if checksums.count(copy.checksum) >= 1]
""",
        level="byte",
        scenario="one_copy_is_no_superblock",
    ),
    Bug(
        name="superblock_repaired_in_order",
        description="A repair of the superblock rewrites its copies in order, good ones included.",
        module="fusee.log.superblock",
        fragment="    return bad + other\n",
        instead="    return list(range(COPY_COUNT)) if bad or other else []\n",
        level="byte",
        scenario="repairs_keep_what_they_repair_from",
        failure="Only two copies of the superblock are current. The repair starts by rewriting one of them, and is interrupted.",
    ),
    Bug(
        name="blocks_without_a_place",
        description="A unit's tag does not cover the unit's position in its file (H-8).",
        module="fusee.log.tags",
        fragment="    return unit ^ unit << 7\n",
        instead="    return unit % BLOCK_UNITS\n",
        level="byte",
        scenario="blocks_know_their_place",
        failure="A write lands at the wrong offset, and both the misplaced data and the stale data have valid checksums.",
    ),
    Bug(
        name="unit_tags_not_checked",
        description="A tag is trusted without its checksum, so garbage can prove that a unit is stale.",
        module="fusee.log.tags",
        fragment="        self.is_valid = tag != 0 and difference in (0, FIRST_MARK)",
        instead="        self.is_valid = tag != 0",
        level="byte",
        scenario="damaged_ends_are_in_doubt",
    ),
)
