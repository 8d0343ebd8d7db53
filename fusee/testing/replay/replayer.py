"""`Replayer`, which checks that new code can replay the journals that old code wrote."""

import os
import pickle
import subprocess
import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import msgspec

from fusee.base.diagnostics.entry import Action
from fusee.base.errors import KeyMissing, RunNotFound
from fusee.embed.arguments import with_build_variable, with_default_build
from fusee.io.encryption.keys import KeySource, load_keys
from fusee.io.host.build_digest import source_build
from fusee.replay.runs import ReplayOptions, ReplayResult
from fusee.runtime.config import EngineConfig, check_config, policy_of
from fusee.sdk.interceptors import Interceptor
from fusee.sdk.registry import Registry
from fusee.sdk.workflow import Workflow, Workflows
from fusee.testing.replay.worker import Task, replay_directory, workflow_at
lazy from fusee.offline.directory import check_directory

_SHOWN_MAX = 20


@dataclass(frozen=True)
class Replays:
    """The result of `Replayer.replay_dir` or `Replayer.replay_id`."""

    directory: str
    same: int
    """The number of runs that replayed as recorded, under every hash seed."""
    different: dict[str, str]
    """The runs that did not, by run key. Each text names the operation and the difference."""
    without_code: tuple[str, ...]
    """Keys of the runs that were skipped, because their workflow or version was not given."""
    changed_inputs: dict[str, str] = field(default_factory=dict[str, str])
    """The runs in `same` whose code passed other inputs than the recorded ones, by run key."""

    def raise_if_different(self) -> None:
        """Check the result in a test.

        Raises:
            AssertionError: A run did not replay as recorded, or there was no run to replay.
        """
        if self.different:
            texts = list(self.different.values())
            more = f"\n\nand {len(texts) - _SHOWN_MAX} more" if len(texts) > _SHOWN_MAX else ""
            count = len(texts) + self.same
            raise AssertionError(
                f"{len(texts)} of {count} runs in {self.directory} do not match the code:\n\n"
                + "\n\n".join(texts[:_SHOWN_MAX])
                + more
            )
        if not self.same:
            others = (
                f"; {len(self.without_code)} runs belong to other workflows or versions"
                if self.without_code
                else ""
            )
            raise AssertionError(f"{self.directory} has no run of these workflows{others}")


class Replayer:
    """Checks that workflow code can replay recorded journals. No step is called.

    ```python
    Replayer([checkout], hash_seeds=3).replay_dir("tests/journals").raise_if_different()
    ```

    `replay_dir` replays in subprocesses, each with its own `PYTHONHASHSEED`. Several hash seeds
    find code that depends on the order of a set of strings, which differs between processes.

    Args:
        workflows: The workflows to replay. Each must be defined at the top level of an importable
            module.
        hash_seeds: How many values of `PYTHONHASHSEED` to try.
        key: The keys of an encrypted directory, as for `Engine.open`.
        interceptors: As for `Engine.open`. Only their method `run` is called, in a pickled copy.
        strict: As for `Engine.open`. A run whose replay has an error counts as different.
        diagnostics: As for `Engine.open`.
        open_only: Whether to leave out the runs that have ended, which no engine continues.

    Raises:
        ConfigError: `key` is invalid.
        TypeError: `workflows` is not a list of workflows.
        ValueError: A subprocess could not import a workflow or an interceptor, or `hash_seeds` is
            not a positive integer.
    """

    def __init__(
        self,
        workflows: Workflows,
        *,
        hash_seeds: int = 1,
        key: KeySource | None = None,
        interceptors: Iterable[Interceptor] = (),
        strict: bool | None = None,
        diagnostics: Mapping[str, Action] | None = None,
        open_only: bool = False,
    ) -> None:
        config = with_build_variable(EngineConfig(strict=strict, diagnostics=diagnostics))
        check_config(config)
        self._policy = policy_of(config)
        if type(hash_seeds) is not int or hash_seeds < 1:
            raise ValueError(f"hash_seeds={hash_seeds!r}: expected an integer of at least 1")
        given: Any = workflows
        if isinstance(given, Workflow) or not isinstance(given, Iterable):
            raise TypeError(f"Replayer takes a list of workflows, not {given!r}")
        registry = Registry(workflows, interceptors=interceptors)
        self._interceptors = [] if registry.interceptors is None else registry.interceptors.of_runs
        self._pickled = _pickled(self._interceptors)
        self._hash_seeds = hash_seeds
        self._keys = [] if key is None else load_keys(key)
        self._workflows = list(registry)
        config = with_default_build(config, lambda: source_build(one.fn for one in registry))
        self._options = ReplayOptions(
            policy=self._policy, build=config.build, is_open_only=open_only
        )
        self._places = [_place_of(workflow) for workflow in registry]

    def replay_dir(self, directory: str | os.PathLike[str]) -> Replays:
        """Replay the runs in an engine's data directory: all of them, unless `open_only` is set.

        Args:
            directory: The data directory, for example a copy from production. It is only read.

        Returns:
            Which runs replayed as recorded, and how the others differ.

        Raises:
            DirectoryRefused: The path is not an engine's data directory.
            AcknowledgedDataLost: The directory is corrupt.
            KeyMissing: A run is encrypted with a key that was not given.
            RuntimeError: A replay subprocess failed. The message contains its error output.
        """
        path = Path(directory)
        check_directory(path)
        import_path = [os.path.abspath(p) for p in sys.path]
        task = Task(
            str(path.absolute()),
            self._places,
            import_path,
            self._keys,
            self._pickled,
            self._options,
        )
        found = [_replay(task, hash_seed) for hash_seed in range(1, self._hash_seeds + 1)]
        different: dict[str, str] = {}
        for hash_seed, replayed in enumerate(found, start=1):
            for key, text in replayed.different.items():
                different.setdefault(key, f"{text} (with PYTHONHASHSEED={hash_seed})")
        first = found[0]
        first.log_warnings(self._policy)
        same = first.same + len(first.different) - len(different)
        changed = {
            key: text
            for replayed in reversed(found)
            for key, text in replayed.changed_inputs.items()
            if key not in different
        }
        return Replays(str(directory), same, different, tuple(first.without_code), changed)

    def replay_id(self, directory: str | os.PathLike[str], workflow_id: str) -> Replays:
        """Replay the runs of one ID in the calling process, where a debugger can stop in them.

        Args:
            directory: The data directory, for example a copy from production. It is only read.
            workflow_id: The ID of the runs. They replay once, whatever `hash_seeds` is.

        Returns:
            Which runs replayed as recorded, and how the others differ.

        Raises:
            DirectoryRefused: The path is not an engine's data directory.
            AcknowledgedDataLost: The directory is corrupt.
            KeyMissing: A run is encrypted with a key that was not given.
            RunNotFound: The directory has no run of this ID.
        """
        path = Path(directory)
        check_directory(path)
        found = replay_directory(
            path, self._workflows, self._keys, workflow_id, self._interceptors, self._options
        )
        _check_key(found, str(path))
        if not (found.same or found.different or found.without_code):
            kind = "open run" if self._options.is_open_only else "run"
            raise RunNotFound(f"{directory} has no {kind} with the ID {workflow_id!r}")
        found.log_warnings(self._policy)
        skipped = tuple(found.without_code)
        return Replays(str(directory), found.same, found.different, skipped, found.changed_inputs)


def _place_of(workflow: Workflow[Any, Any]) -> tuple[str, str]:
    module, name = workflow.__module__, workflow.fn.__qualname__
    if module != "__main__" and "<locals>" not in name:
        try:
            if workflow_at(module, name) is workflow:
                return module, name
        except ImportError, LookupError:
            pass
    raise ValueError(
        f"Replayer imports workflow {workflow.name!r} in subprocesses, but it cannot be found "
        f"as {module}.{name}; define it at the top of a module that can be imported"
    )


def _pickled(interceptors: list[Interceptor]) -> bytes:
    advice = "define its class at the top of a module that can be imported"
    if any(type(one).__module__ == "__main__" for one in interceptors):
        raise ValueError(
            f"Replayer cannot send an interceptor of __main__ to a subprocess; {advice}"
        )
    try:
        return pickle.dumps(interceptors) if interceptors else b""
    except Exception as error:
        raise ValueError(f"Replayer cannot pickle an interceptor ({error}); {advice}") from error


def _replay(task: Task, hash_seed: int) -> ReplayResult:
    done = subprocess.run(
        [sys.executable, "-m", "fusee.testing.replay.worker"],
        input=msgspec.json.encode(task),
        env={**os.environ, "PYTHONHASHSEED": str(hash_seed), "PYTHONPATH": _pythonpath()},
        capture_output=True,
        check=False,
    )
    if done.returncode != 0:
        words = done.stderr.decode(errors="replace").strip()
        raise RuntimeError(f"{task.directory} could not be replayed:\n{words}")
    result = msgspec.json.decode(done.stdout.rpartition(b"\n")[2], type=ReplayResult)
    _check_key(result, task.directory)
    return result


def _check_key(result: ReplayResult, directory: str) -> None:
    if key_id := result.missing_key:
        raise KeyMissing(
            f"{directory} has runs that are encrypted with key {key_id}; pass that key"
            " (key=, or --key-file), or export the runs with --decrypt",
            key_id,
        )


def _pythonpath() -> str:
    """Return a PYTHONPATH that finds Fusee. The rest of `sys.path` is sent with the task."""
    ours = str(Path(__file__).parents[3])
    return os.pathsep.join(filter(None, (ours, os.environ.get("PYTHONPATH"))))
