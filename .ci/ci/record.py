"""Remember each pass of a stage under a digest of its inputs and of its tools' versions."""

from __future__ import annotations

import hashlib
import os
from typing import TYPE_CHECKING

from ci import CACHE, ROOT
from ci.changes import list_files
from ci.inputs import Inputs

if TYPE_CHECKING:
    from collections.abc import Sequence

    from ci.stage import Stage

PASSES_MAX = 20
"""The passes that the record keeps of each stage, so that it also serves other branches."""


def digest_files(stage: Stage) -> str:
    """Return a digest of a stage's command, and of the names, modes and bytes of its inputs."""
    lines = [stage.command]
    for name in Inputs(list_files()).of(stage):
        content = hashlib.sha256((ROOT / name).read_bytes()).hexdigest()
        lines.append(f"{name} {os.access(ROOT / name, os.X_OK)} {content}")
    return _digest(lines)


def has_passed(stage: Stage, files: str, versions: Sequence[str]) -> bool:
    """Return whether the stage has passed with these inputs and tools."""
    return _digest([files, *versions]) in _read(stage)


def add_pass(stage: Stage, files: str, versions: Sequence[str]) -> None:
    """Record that the stage has passed with these inputs and tools."""
    if stage.is_repeatable:
        _write(stage, [*_read(stage), _digest([files, *versions])][-PASSES_MAX:])


def remove_passes(stage: Stage) -> None:
    """Forget a stage's passes. After a failure, none of them may hide it from the next run."""
    _write(stage, [])


def _digest(lines: Sequence[str]) -> str:
    return hashlib.sha256("\0".join(lines).encode()).hexdigest()


def _read(stage: Stage) -> list[str]:
    path = CACHE / "passes" / stage.name
    return path.read_text().split() if path.exists() else []


def _write(stage: Stage, digests: Sequence[str]) -> None:
    (CACHE / "passes").mkdir(parents=True, exist_ok=True)
    (CACHE / "passes" / stage.name).write_text("\n".join(digests))
