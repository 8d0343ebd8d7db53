"""The releases on a host: `ROOT/releases/ID`, and the link `ROOT/current` to one of them."""

from __future__ import annotations

from pathlib import Path

COMPLETE = ".complete"


def installed_releases(root: Path) -> list[str]:
    """Return the IDs of the completely built releases, newest first."""
    markers = sorted(root.glob(f"releases/*/{COMPLETE}"), key=lambda path: -path.stat().st_mtime)
    return [marker.parent.name for marker in markers]


def current_release(root: Path) -> str:
    """Return the ID of the release that the service runs, or an empty string."""
    link = root / "current"
    return link.readlink().name if link.is_symlink() else ""
