"""Each rule of replication, the node and the log has a deliberate bug, or a reason for none."""

import re
from pathlib import Path

import pytest

import sim.bugs

pytestmark = pytest.mark.manual

INTERNALS = Path(__file__).parents[1] / "docs" / "internals"
RULE_DEFINED = re.compile(r"^(?:\| |- \*\*)([A-Z]+-\d+)(?: \||\.\*\*)", re.MULTILINE)
RULES_WITH_A_BUG = {
    rule
    for name in sim.bugs.names()
    for rule in re.findall(r"\b[A-Z]+-\d+\b", sim.bugs.load(name).description)
}
RULES_WITHOUT_A_BUG = {
    "B-5": "No record tells a replica to run a step, so the rule cannot be broken.",
    "E-3": "`tests/engine/test_roles.py` moves the primary back and forth without loss.",
    "GN-6": "Nothing breaks while N-12 holds: a node that stalled extends its wait by the stall.",
    "GN-7": "It affects speed only; see `tests/node/test_log_owner.py`.",
    "GN-9": "It affects speed only, because callers retry by themselves.",
    "GN-11": "It affects speed only; see `tests/runtime/test_flush_coalescer.py`.",
    "GN-12": "The protocol never reads this status history, so no guarantee depends on it.",
    "GN-13": "It affects speed only; see `tests/node/test_idle_traffic.py`.",
    "GN-14": "It affects speed only; see `tests/node/test_idle_traffic.py`.",
    "GN-15": "`tests/node/test_idle_traffic.py` delays the replies until just too late.",
    "K-3": "`tests/embed/runs/test_repeated_starts.py` repeats a start after the log is trimmed.",
    "K-5": "`tests/compat/test_migration.py` opens the directories that old releases have stored.",
    "N-18": "The kernel names a connection's user, so only real processes can test it.",
    "L-4": "`tests/embed/group/test_recover.py` brings a lost member back beside the new group; "
    "see also `tests/io/wal/test_read_only.py`.",
    "L-6": "`tests/admin/plans/test_recover.py` tests each refusal.",
    "L-7": "The simulator has no TLS; see `tests/io/net/test_cert_rotation.py`.",
    "L-8": "The simulator has no TLS; see `tests/io/net/test_cert_rotation.py`.",
    "N-17": "A wrong pace costs only time or CPU; see `tests/node/test_idle_traffic.py`.",
    "PL-1": "`tests/io/net/test_rpc.py`: a faulty call closes no protocol connection.",
    "PL-2": "`tests/io/net/test_rpc.py`: one connection is read to its end before the next.",
    "PL-3": "`tests/io/net/test_rpc.py`: an application stops reading.",
    "PL-4": "`tests/io/net/test_rpc.py`: a message is sent on a closed connection.",
    "Q-10": "`tests/embed/group/test_calls.py`: the primary answers every call made on a backup.",
    "S-27": "The simulator's segments are shorter than the search for a witness. "
    "`tests/log/recovery/test_scan_early_end.py` checks it.",
    "S-10": "Standalone and replica logs share `fusee/log/recovery/damage.py`, which the bugs of "
    "S-9 and S-12 change.",
    "SD-3": "`tests/embed/group/test_calls.py`: after half a minute the outcome is unknown.",
}
"""Why a rule of replication.md, node.md or log.md has no bug, or which test covers it instead."""


def rules_of(*pages: Path) -> set[str]:
    return {rule for page in pages for rule in RULE_DEFINED.findall(page.read_text())}


def test_every_rule_has_a_bug_or_a_reason_for_having_none():
    rules = rules_of(*(INTERNALS / name for name in ("replication.md", "node.md", "log.md")))

    assert rules - RULES_WITH_A_BUG == set(RULES_WITHOUT_A_BUG)


def test_bugs_name_only_rules_that_exist():
    assert RULES_WITH_A_BUG - rules_of(*INTERNALS.glob("*.md")) == set()
