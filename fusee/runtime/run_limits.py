"""The bounds of a run. They are not in `config`, whose readers need not import the journal."""

from fusee.journal.links import ChildLimits
from fusee.journal.machine import JournalLimits
lazy from fusee.runtime.config import EngineConfig


def journal_limits_of(config: EngineConfig) -> JournalLimits:
    """Return the bounds that the settings give to the journal and the streams of a run."""
    return JournalLimits(config.journal_operations, config.journal_bytes, config.stream_bytes)


def child_limits_of(config: EngineConfig) -> ChildLimits:
    """Return the bounds that the settings give to the children of a run."""
    return ChildLimits(config.open_children, config.child_depth)
