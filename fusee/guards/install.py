"""Turn the guards on for the whole process."""

from fusee.base.language import is_host
from fusee.guards import call_sites, effects


def install_guards() -> None:
    """Call this once the workflows are defined, and before their first turn. It may be repeated."""
    if not is_host():  # Its workflows are proxies.
        call_sites.install()
        effects.install()
