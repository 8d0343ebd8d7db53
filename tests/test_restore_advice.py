"""No message and no page tells a replica with peers to restore its directory from a backup.

Such a replica would forget what it has acknowledged. `tests/io/wal/test_trial_open.py` checks the
messages that damaged replicas really get.
"""

from __future__ import annotations

import ast
from pathlib import Path

import pytest

from tests.support.advice import unconditional_advice

ROOT = Path(__file__).parent.parent
WITHOUT_PEERS = {
    "fusee/io/wal/log_base.py": 1,
    "fusee/io/wal/replica_open.py": 1,
    "fusee/log/recovery/replica_scan.py": 1,
    "fusee/log/recovery/standalone_scan.py": 7,
    "fusee/offline/runs.py": 1,
    "fusee/runtime/store_sync/startup.py": 1,
}
"""The number of messages in each file that only a standalone engine or a group of one gets."""


def messages_of(source: str) -> list[str]:
    """Return the string literals of a module, except its docstrings."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    literals = [node for node in nodes if isinstance(node, ast.Constant) and node not in docstrings]
    return [node.value for node in literals if isinstance(node.value, str)]


def test_only_messages_for_engines_without_peers_advise_a_backup():
    found = {}

    for path in (ROOT / "fusee").rglob("*.py"):
        source = path.read_text()
        messages = messages_of(source) if "backup" in source else []
        if count := sum(len(unconditional_advice(text)) for text in messages):
            found[path.relative_to(ROOT).as_posix()] = count

    assert found == WITHOUT_PEERS


@pytest.mark.manual
def test_no_page_advises_a_backup_without_saying_for_which_engines():
    patterns = "*.md", "docs/**/*.md", "ansible/**/*.md", "cluster/deploy/prometheus/*.yml"
    pages = [path for pattern in (*patterns, "fusee/**/*.html") for path in ROOT.glob(pattern)]

    found = [line for path in pages for line in unconditional_advice(path.read_text())]

    assert found == []


@pytest.mark.parametrize(
    ("text", "count"),
    [
        ("It is damaged. Restore this directory from a backup, or replace the replica.", 1),
        ("Work is lost: restore the\ndirectory from a backup", 1),
        ("Do not restore a replica's directory from a backup.", 0),
        ("If this engine has no other replicas, restore it from a backup.", 0),
    ],
)
def test_advice_is_found_unless_it_has_a_condition(text, count):
    (message,) = messages_of(f'"""Restore it from a backup."""\nraise Error({text!r})')

    assert len(unconditional_advice(message)) == count
