"""Replay the runs of a directory. `Replayer` starts this module as a subprocess for each hash seed.

The directory is not changed.
"""

import importlib
import pickle
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import msgspec

from fusee.io.encryption.keys import cipher_of
from fusee.offline.runs import OfflineDirectory
from fusee.replay.runs import Replay, ReplayOptions, ReplayResult
from fusee.sdk.registry import Registry
from fusee.sdk.workflow import Workflow
lazy from fusee.sdk.interceptors import Interceptor


class Task(msgspec.Struct, frozen=True):
    """The subprocess's input. Each workflow is given by its module and qualified name."""

    directory: str
    workflows: list[tuple[str, str]]
    path: list[str]
    keys: list[bytes] = []
    interceptors: bytes = b""
    """A pickled list, or nothing."""
    options: ReplayOptions = ReplayOptions()


def replay_directory(
    directory: Path,
    workflows: Iterable[Workflow[Any, Any]],
    keys: list[bytes],
    workflow_id: str | None = None,
    interceptors: Iterable[Interceptor] = (),
    options: ReplayOptions | None = None,
) -> ReplayResult:
    """Replay the runs of a data directory in this process."""
    registry = Registry(workflows, interceptors=interceptors)
    return OfflineDirectory(directory, cipher_of(keys) if keys else None).ask(
        lambda found: Replay(registry, found.table, options).all(workflow_id)
    )


def workflow_at(module: str, qualname: str) -> Workflow[Any, Any]:
    """Return the workflow of a module by the qualified name of its function."""
    found: Workflow[Any, Any]
    for found in vars(importlib.import_module(module)).values():
        if isinstance(found, Workflow) and (  # pyright: ignore[reportUnnecessaryIsInstance]
            (found.__module__, found.fn.__qualname__) == (module, qualname)
        ):
            return found
    raise LookupError(f"module {module} has no workflow {qualname}")


def main() -> None:
    """Read a `Task` from stdin, and write a `ReplayResult` to stdout."""
    task = msgspec.json.decode(sys.stdin.buffer.read(), type=Task)
    sys.path[:] = task.path
    workflows = [workflow_at(module, name) for module, name in task.workflows]
    interceptors = pickle.loads(task.interceptors) if task.interceptors else ()
    replayed = replay_directory(
        Path(task.directory), workflows, task.keys, None, interceptors, task.options
    )
    answer = msgspec.json.encode(replayed)
    # Put the result on the last line, after anything that imported modules have printed.
    sys.stdout.flush()
    sys.stdout.buffer.write(b"\n" + answer)
    sys.stdout.buffer.flush()


if __name__ == "__main__":
    main()
