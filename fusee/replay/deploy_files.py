"""What a data directory remembers for the deploy check: accepted builds, and what served last.

Both are small files beside the log. They need no format level, so they work in the middle of an
upgrade. A file that is missing or damaged only makes the next check stricter.
"""

import os
import threading
from collections.abc import Callable, Iterable
lazy from pathlib import Path

import msgspec

from fusee.base.deploy_verdict import UNKNOWN_BUILD
from fusee.base.logging import logger
from fusee.engine.reports.list_types import NO_CODE
from fusee.io.disk.directory import SERVED_FILE
from fusee.io.disk.durable_files import create_file
lazy from fusee.io.host.environment import BackgroundJob, Environment

LOGGER = logger("fusee")
ACCEPTED_FILE = "accepted-builds.json"
ACCEPTED_US = 3_600_000_000
"""An acceptance must outlast its rollout, and must not cover a later rollback to that build."""
ACCEPTED_MAX = 16
HELD_MAX = 10_000
"""The most held runs that the file names, apart from those without code."""
WRITE_S_MAX = 1.0
"""How long a closing engine waits for the file."""


class Served(msgspec.Struct, frozen=True):
    """What was serving when the file was written."""

    builds: list[str] = []
    """They have passed a check. Workers may have several builds."""
    code: list[tuple[str, str]] | None = None
    """Their workflow versions, or None if those are unknown."""
    held: list[tuple[str, int]] = []

    def has_code(self, workflow: str, version: str | None) -> bool:
        """Return whether they had a version, or with None any version, as far as is known."""
        return self.code is None or any(
            name == workflow and version in (None, own) for name, own in self.code
        )


class DeployFiles:
    """The two files of one directory. Without a directory, their content is only in memory."""

    def __init__(self, directory: Path | None, environment: Environment) -> None:
        self._directory = directory
        self._environment = environment
        self.accepted = self._read(ACCEPTED_FILE, dict[str, int]) or {}
        """By build, the wall time at which its acceptance ends."""
        self.served = self._read(SERVED_FILE, Served) or Served()
        self.on_accepted: Callable[[], None] = lambda: None
        self.accepted_by_peers: Callable[[], Iterable[dict[str, int]]] = tuple
        """A replica replaces both, so that a peer that has missed the command learns of it."""
        self._writing = threading.Lock()
        self._job: BackgroundJob | None = None

    def is_accepted(self, build: str | None) -> bool:
        """Return whether an operator has accepted a build within the last hour."""
        now_us, name = self._environment.clock.wall_us(), build or UNKNOWN_BUILD
        return any(one.get(name, 0) > now_us for one in (self.accepted, *self.accepted_by_peers()))

    def accept(self, build: str) -> None:
        """Accept a build. This waits for the disk, and raises `OSError`."""
        now_us = self._environment.clock.wall_us()
        others = [one for one in self.accepted.items() if one[1] > now_us and one[0] != build]
        accepted = dict([*others, (build, now_us + ACCEPTED_US)][-ACCEPTED_MAX:])
        self._write(ACCEPTED_FILE, accepted)
        self.accepted = accepted
        self.on_accepted()

    def note_served(self, served: Served) -> None:
        """Remember what is serving. A background job writes the file if that has changed."""
        if served != self.served:
            self.served = served
            if self._directory is not None:
                self._job = self._environment.start_short_job(self._write_served, "fusee-served")

    def flush(self) -> None:
        """Wait a short time for that job."""
        if self._job is not None:
            self._job.join(WRITE_S_MAX)

    def _write_served(self) -> None:
        try:
            with self._writing:
                self._write(SERVED_FILE, self.served)
        except OSError as error:
            self._warn("write", SERVED_FILE, error)

    def _write(self, name: str, content: object) -> None:
        if self._directory is not None:
            dir_fd = os.open(self._directory, os.O_RDONLY)
            try:
                create_file(dir_fd, name, [msgspec.json.encode(content)])
            finally:
                os.close(dir_fd)

    def _read[T](self, name: str, kind: type[T]) -> T | None:
        if self._directory is None:
            return None
        try:
            return msgspec.json.decode((self._directory / name).read_bytes(), type=kind)
        except FileNotFoundError:
            return None
        except (OSError, msgspec.DecodeError, UnicodeDecodeError) as error:
            self._warn("read", name, error)
            return None

    def _warn(self, verb: str, name: str, error: Exception) -> None:
        LOGGER.diagnose(
            "deploy-check-incomplete",
            "cannot %s %s in %s (%s), so a deploy check does not know what that file says",
            verb,
            name,
            self._directory,
            error,
        )


def held_runs(reasons: dict[tuple[str, int], str]) -> list[tuple[str, int]]:
    """Return the holds for `Served.held`. `Served.code` stands for the runs without code."""
    return [key for key, reason in reasons.items() if reason != NO_CODE][:HELD_MAX]
