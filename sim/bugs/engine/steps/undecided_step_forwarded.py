DESCRIPTION = "The outcome of a step whose scheduled record is uncommitted is forwarded (LD-6)."
MODULE = "fusee.engine.steps.outcome_transfer"
FRAGMENT = """\
            found[run].append(result)
"""
INSTEAD = """\
            before = RunState(run.workflow_id, run.ordinal, run.shard, None)  # Nothing is taken back.
            from fusee.record.group import decode_records, encode_records
            before.groups = [
                encode_records([r for r in decode_records(group) if isinstance(r, Scheduled)])
                for group in run.groups
            ]
            found[before].append(result)
"""
LEVEL = "cluster"
SCENARIO = "partial_work_never_counts"
