"""The workflow versions that other workers of a server have, and that this engine lacks (SV-18)."""

from collections.abc import Iterable

from fusee.base.version_order import follows, in_order
lazy from fusee.base.fleets import FleetView


class RemoteVersions:
    """What the server has last announced. It is empty in an engine that is no worker.

    It changes at any time, so workflow code must record each decision that depends on it.
    """

    def __init__(self) -> None:
        self._retentions_s: dict[str, dict[str, int]] = {}
        self.fleets: FleetView | None = None
        """Set while the server has fleets."""

    def is_foreign(self, name: str) -> bool:
        """Return whether another fleet runs a workflow. This engine's own versions do not count."""
        return self.fleets is not None and bool(self.fleets.other_fleet_of(name))

    def replace(self, versions: Iterable[tuple[str, str, int]]) -> None:
        """Take the name, the version and the retention of each."""
        self._retentions_s = {}
        for name, version, retention_s in versions:
            self._retentions_s.setdefault(name, {})[version] = retention_s

    def versions(self, name: str) -> list[str]:
        """Return the versions of a workflow, the newest last."""
        return in_order(self._retentions_s.get(name, {}))

    def retention_s(self, name: str, version: str) -> int | None:
        """Return the retention of a version, or None if no other worker has that version."""
        return self._retentions_s.get(name, {}).get(version)

    def choose(
        self, name: str, version: str | None, passed: str | None, own: str | None
    ) -> str | None:
        """Return the version of another worker that a new run should get, or None.

        Args:
            name: The workflow.
            version: The version that the caller has asked for, if any.
            passed: The version of the function for which the input was encoded, if any.
            own: The version that this engine would choose among its own, if any.
        """
        known = self._retentions_s.get(name)
        if not known:
            return None
        if self.is_foreign(name):
            own = None
        if version is not None:
            return version if version in known else None
        if passed is not None and passed in known:
            return None if own is not None and follows(own, passed) else passed
        if own is not None:
            return None
        newest = in_order(known)[-1]
        return None if passed is not None and follows(passed, newest) else newest
