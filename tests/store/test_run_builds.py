"""A search finds runs by their last build, however the store was made (RS-32)."""

from contextlib import closing

from hypothesis import given, settings
from hypothesis import strategies as st

from fusee.base.format_levels import FormatLevel
from fusee.record.kinds import BuildChanged, OpKind, Scheduled
from fusee.store import derived, run_builds
from fusee.store.location import MemoryLocation
from fusee.store.validation import open_database
from sim.store.run_log import GROUP_ID, RunLog
from tests.store.test_summaries import groups_of, rows_of, store_of

BUILDS = "a", "é", "c" * 40, ""
FORGED = b"\x91\x92\x5a\xa6forged"
"""An input that looks like a turn with the record."""


def builds_in(database):
    return {(row.id, row.ordinal): row.build for row in rows_of(database) if row.build}


@settings(max_examples=60, deadline=None)
@given(
    st.lists(
        st.tuples(
            st.sampled_from("xy"),
            st.sampled_from(["turn", "turn", "copy", "forge", "large", "close"]),
            st.sampled_from(BUILDS),
            st.booleans(),
        ),
        min_size=4,
        max_size=20,
    )
)
def test_the_last_record_counts_in_any_transaction_and_after_a_rebuild(story):
    log, expected = RunLog(), {}
    log.format_level = FormatLevel.BUILDS
    with closing(open_database(MemoryLocation(), GROUP_ID, base_op=0)) as database:
        for name, action, build, ends_transaction in story:
            if not log.is_open(name):
                log.start(name)
            call = Scheduled(1, OpKind.STEP, "step", log.now_us)
            if action == "close":
                log.close(name)
            elif action in ("forge", "large"):
                log.work(name, FORGED if action == "forge" else bytes(2000))
            else:
                copied = [BuildChanged("earlier"), call] if action == "copy" else []
                log.add(name, *copied, BuildChanged(build), call)
                expected[name, log.ordinals[name]] = build
            log.seal()
            if ends_transaction:
                database.apply(log.batches[database.state.applied_op :])
        database.apply(log.batches[database.state.applied_op :], is_savepoint=True)
        expected = {run: build for run, build in expected.items() if build}

        assert builds_in(database) == expected
        derived.rebuild(database.connection, database.state.applied_op)
        assert builds_in(database) == expected


def test_queries_filter_and_group_by_the_build_and_a_deletion_removes_its_row():
    log = RunLog()
    for name, build in {"a": "v1", "b": "v2", "c": "v2", "d": "", "e": "v3"}.items():
        log.start(name)
        log.add(name, BuildChanged(build))
    log.close("e")
    log.delete("e", 1)

    with store_of(log) as database:
        assert [row.id for row in rows_of(database, "build = 'v2'")] == ["c", "b"]
        assert [row.id for row in rows_of(database, "run.build != 'v2'")] == ["a"]
        assert [row.id for row in rows_of(database, "build STARTS WITH 'v'")] == ["c", "b", "a"]
        assert [row.id for row in rows_of(database, "build IS NULL")] == ["d"]
        assert groups_of(database, "GROUP BY build") == {"v1": 1, "v2": 2, None: 1}
        assert database.connection.execute("SELECT count(*) FROM run_builds").fetchone() == (3,)


def test_a_rebuild_after_an_upgrade_reads_only_the_runs_that_were_open_at_it(monkeypatch):
    log = RunLog()
    for name in ("old", "continued"):
        log.start(name)
        log.work(name, bytes(2000))
    log.close("old")
    log.now_us += 1
    log.start("last")
    log.seal()
    log.add("continued", BuildChanged("v1"))
    log.close("continued")
    read, journals_of = [], run_builds.journals_of

    def noting(connection, selection, values):
        read.extend(values)
        return journals_of(connection, selection, values)

    with store_of(log) as database:
        monkeypatch.setattr(run_builds, "journals_of", noting)
        derived.rebuild(database.connection, database.state.applied_op)

        assert builds_in(database) == {("continued", 1): "v1"}
        assert len(read) == 1
