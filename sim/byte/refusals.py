"""Classify the refusal to open a directory by the text of its error."""

from __future__ import annotations

from typing import Final

from fusee.log import superblock as sb

# The first that fits counts: case 8 and a bracket say, too, that the superblock is older.
_REFUSALS: Final = (
    ("read again", "refused:read-again"),
    ("reports errors", "refused:unreadable"),
    ("case 8", "refused:case-8"),
    ("install bracket", "refused:install-bracket"),
    ("superblock is older", "refused:superblock-older"),
    ("later build", "refused:later-build"),
    ("belongs to another directory", "refused:foreign"),
    ("holds a different batch", "refused:mixed"),
    ("no superblock file", "refused:no-superblock"),
    ("no superblock", "refused:log-without-superblock"),
    ("file is missing", "refused:missing"),
    ("cut short", "refused:short"),
    ("copies of the header", "refused:header"),
    ("a later frame proves", "scan:6F"),
    ("the superblock proves", "scan:6F-superblock"),
)


def refusal_mark(error: Exception) -> str:
    """Return which row of the product's table refused, by the words it promises."""
    if isinstance(error, sb.SuperblockRefused) and "case 8" not in str(error):
        return f"refused:superblock-{error.fault}"
    for words, mark in _REFUSALS:
        if words in str(error):
            return mark
    return f"refused:{type(error).__name__}"
