"""The namespace, under which transactional steps store results in the application's database.

Idempotency keys are unique only within one directory. The namespace tells directories apart. It is
the group ID at its first use, and is recorded then, so that a copy with a new ID keeps it (DB-1).
"""

from fusee.base.format_levels import OLDEST_LEVEL
from fusee.engine.runs.hidden_runs import hidden_groups, record_in
from fusee.engine.runs.run_table import NAMESPACE_ID, RunTable
from fusee.record.kinds import NamespaceChosen
lazy from fusee.engine.core import Core


def record_namespace(core: Core, group_id: bytes) -> None:
    """Record the namespace, unless the directory has one."""
    if not core.hidden.last_ordinal(NAMESPACE_ID):
        core.hidden.append(NAMESPACE_ID, [NamespaceChosen(core.log.now_us(), group_id.hex())])


def namespace_groups(group_id: bytes, at_us: int) -> list[bytes]:
    """Return the groups that record the namespace, for a restore."""
    return hidden_groups(
        NAMESPACE_ID, 0, [NamespaceChosen(at_us, group_id.hex())], [], OLDEST_LEVEL
    )


def read_namespace(table: RunTable) -> str:
    """Return the namespace, which must have been recorded."""
    chosen = record_in(table.latest(NAMESPACE_ID), NamespaceChosen)
    assert chosen is not None, "the namespace is never deleted"
    return chosen.namespace


def are_keys_in_use(table: RunTable, workflow_id: str, ordinal: int) -> bool:
    """Return whether a step could still be called with a key of this run (DB-8).

    A retry or a reset passes keys on to the next run, and only the newest run can do that (RE-4).
    """
    if table.find(workflow_id, ordinal) is not None:
        return True
    newest = table.latest(workflow_id)
    reset = None if newest is None else newest.reset
    return reset is not None and any(of == ordinal for _, of in reset.keys)
