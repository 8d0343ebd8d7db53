DESCRIPTION = "A new primary orders what it inherited once more, under its own view (B-1)."
MODULE = "fusee.vr.log_install"
FRAGMENT = """\
    job.is_submitted = True
    if not job.links"""
INSTEAD = """\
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
    if not job.links"""
LEVEL = "protocol"
SCENARIO = "inherited_batches_stay_the_same"
FAILURE = "A new primary orders inherited batches again as its own, so two versions of them exist."
