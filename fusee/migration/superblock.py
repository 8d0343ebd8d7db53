"""Raise a superblock to the oldest format level that this release writes."""

from msgspec.structs import replace

from fusee.base.format_levels import NEWEST_LEVEL, OLDEST_LEVEL
lazy from fusee.log.superblock import Superblock


def migrated(superblock: Superblock) -> Superblock:
    """Return the superblock to save before the first frame or connection.

    One superblock write is atomic, so a kill leaves the directory at its old level or at the new
    one. Each member migrates by itself, and so a quorum suffices.
    """
    if superblock.format_level >= OLDEST_LEVEL:
        return superblock
    # The previous release reads the new level too, but would keep its own directory below it.
    peer_level_min = NEWEST_LEVEL if superblock.is_of_group else 0
    return replace(superblock, format_level=OLDEST_LEVEL, peer_level_min=peer_level_min)
