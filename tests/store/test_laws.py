"""The same log gives the same store, however its batches fell into transactions (RS-4)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec
from hypothesis import given, settings
from hypothesis import strategies as st

from fusee.record.attributes import Attribute, AttributeKind, Attributes
from fusee.record.kinds import Record, Status
from fusee.store.checkpoint.export import content_id
from fusee.store.validation import open_database
from fusee.testing.world.store_disk import StoreDisk
from sim.store.run_log import GROUP_ID, RunLog
from tests.support.stores import contents

if TYPE_CHECKING:
    from fusee.record.attributes import Changes

IDS = ("a", "b", "c", "d", "e")
ACTIONS = ("work", "large", "write", "describe", "park", "close", "delete", "seal", "mark", "later")
CHANGES: tuple[Changes, ...] = (
    {"Total": Attribute(AttributeKind.NUMBER, 0.1)},
    {"Total": Attribute(AttributeKind.TEXT, "ten"), "Tags": None},
    {"Total": None, "Tags": Attribute(AttributeKind.LIST, ("a", "b"))},
)


@st.composite
def logs(draw: st.DrawFn) -> RunLog:
    log = RunLog()
    for action, name in draw(
        st.lists(st.tuples(st.sampled_from(ACTIONS), st.sampled_from(IDS)), max_size=60)
    ):
        if action == "seal":
            log.seal()
        elif action == "mark":
            log.mark()
        elif action == "later":
            log.now_us += 3_600_000_000
        elif action == "delete":
            for ordinal in range(1, log.ordinals.get(name, 0) + 1):
                if log.may_delete(name, ordinal):
                    log.delete(name, ordinal)
        elif not log.is_open(name):
            log.start(name, retention_s=1800)
        elif action == "work":
            log.work(name)
        elif action == "large":
            log.work(name, b"x" * 700)
        elif action == "write":
            log.write(name, draw(st.sampled_from("st")), [b"1"] * draw(st.integers(0, 3)))
        elif action == "describe":
            log.describe(name, draw(st.sampled_from(CHANGES)))
        elif action == "park":
            log.park(name, log.now_us + 1_800_000_000)
        else:
            log.close(name, Status.FAILED)
    log.mark()
    return log


def test_a_transaction_has_as_many_statements_for_many_runs_as_for_few() -> None:
    """Each is a wait for the GIL, beside a busy loop up to 5 ms."""

    def statements(runs: int) -> list[str]:
        log, told = RunLog(), list[str]()
        database = open_database(StoreDisk(told.append), GROUP_ID, base_op=0)
        names = [f"{number}" for number in range(runs)]
        for name in names:
            log.start(name, retention_s=1800)
            log.describe(name, CHANGES[0])
        database.apply([log.seal()])
        for name in names:
            log.work(name, b"x" * 2000)
            log.describe(name, CHANGES[1])
            log.close(name)
        log.now_us += 3_600_000_000
        told.clear()
        database.apply([log.seal(), log.mark()])
        return told

    assert len(statements(900)) == len(statements(1)) < 26


class StartedOfFormat1(Record, frozen=True, tag=1):
    """The first record of a run, with the fields that the first release wrote."""

    workflow: str
    version: str
    input: bytes
    request_id: bytes
    at_us: int
    python: str
    fusee: str
    retention_s: int
    attributes: Attributes = msgspec.field(default_factory=dict)


class ScheduledOfFormat1(Record, frozen=True, tag=2):
    """The record of a call, with the fields that the first release wrote."""

    position: int
    op: int
    name: str
    at_us: int
    input: bytes = b""
    due_us: int = 0
    flags: int = 0


class ParkedOfFormat1(Record, frozen=True, tag=9):
    """The record of a parked run, with the fields that the first release wrote."""

    at_us: int
    due_us: int = 0


def test_the_content_id_is_the_same_on_every_machine(monkeypatch) -> None:
    """Another one here wants another `SCHEMA_VERSION`: replicas of two builds compare theirs.

    The ID follows from the bytes of the log, so the log is written as it was when it was pinned.
    """
    monkeypatch.setattr("sim.store.run_log.Started", lambda *fields, **_: StartedOfFormat1(*fields))
    monkeypatch.setattr("sim.store.run_log.Scheduled", ScheduledOfFormat1)
    monkeypatch.setattr("sim.store.run_log.Parked", ParkedOfFormat1)
    log = RunLog()
    for name in ("a", "é", "\U0001f375"):
        log.start(name, retention_s=3600)
        log.describe(name, {"Name": Attribute(AttributeKind.TEXT, f"'{name}\"\\\u2028")})
    numbers = (0.1, 1e16, 1e-7, -0.0, 5e-324, 2**53 + 1)
    log.describe("a", {f"n{n}": Attribute(AttributeKind.NUMBER, n) for n in numbers})
    log.work("a", b"x" * 5000)
    log.close("é")
    log.park("\U0001f375", log.now_us)
    log.now_us += 3_600_000_000
    log.mark()
    database = open_database(StoreDisk(), GROUP_ID, base_op=0)
    database.apply(log.batches)

    assert content_id(database.state).hex() == "08fc0df086ecdbfb5f72d4bf01fd18c6"


@settings(deadline=None, max_examples=60)
@given(logs(), st.data())
def test_transactions_and_crashes_leave_no_trace(log: RunLog, data: st.DataObject) -> None:
    at_once, in_parts = StoreDisk(), StoreDisk()
    open_database(at_once, GROUP_ID, base_op=0).apply(log.batches)

    database = open_database(in_parts, GROUP_ID, base_op=0)
    crashes = data.draw(st.integers(0, 3))
    while (applied := database.state.applied_op) < len(log.batches):
        size = data.draw(st.integers(1, 5))
        is_savepoint = data.draw(st.booleans())
        database.apply(log.batches[applied : applied + size], is_savepoint=is_savepoint)
        if crashes and data.draw(st.booleans()):
            crashes -= 1
            in_parts.crash(lambda images: data.draw(st.sampled_from(images)))
            database = open_database(in_parts, GROUP_ID, base_op=0)

    assert contents(in_parts.connect()) == contents(at_once.connect())
