"""Time durable 4 KiB writes to preallocated blocks, which is how the log writes.

Each method has its own scratch file, because cached pages would slow down O_DIRECT. The methods
take turns, so that a burst of I/O from another process affects all of them alike.
"""

import os
import sys
import threading
from collections.abc import Generator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from time import perf_counter_ns

from msgspec import Struct

from fusee.base.limits import BLOCK_SIZE
from fusee.io.disk.aligned_memory import aligned_memory
from fusee.io.disk.durable_files import drop_cache, names_in
from fusee.io.disk.write_methods import Method, open_flags, put_of, sync_file

if sys.platform != "win32":
    import fcntl


SCRATCH_PREFIX = ".fusee-measure-"
SCRATCH_BLOCKS = 64
_ROUND_WRITES = 8
# The fewest writes that give a meaningful median.
_WRITES_MIN = 4


class Timing(Struct, frozen=True):
    """The write latency of one method. `error` is set if it could not be measured."""

    method: Method
    writes: int
    p50_ns: int
    p99_ns: int
    error: str = ""


class Rate(Struct, frozen=True):
    """Durable writes per second with several in flight."""

    method: Method
    in_flight: int
    writes_per_s: float
    error: str = ""


@contextmanager
def scratch_directory(directory: Path) -> Generator[Path]:
    """Create a temporary subdirectory, which is on the same disk, and remove it afterwards.

    It is locked while in use, so an unlocked one is known to be left over from a killed process.
    The engine's directory lock cannot serve for this, because `fusee disk-check` does not take it.
    """
    while True:
        path = directory.absolute() / f"{SCRATCH_PREFIX}{os.urandom(6).hex()}"
        path.mkdir(mode=0o700)
        if (lock_fd := _lock_scratch(path)) >= 0:
            break
    try:
        yield path
    finally:
        try:
            _remove_scratch(path, lock_fd)
        finally:
            os.close(lock_fd)


def _remove_scratch(path: Path, fd: int) -> None:
    """Remove an open scratch directory. It holds only files."""
    for name in os.listdir(fd):
        os.unlink(name, dir_fd=fd)
    path.rmdir()


def _lock_scratch(path: Path) -> int:
    """Lock a new scratch directory and return the descriptor, or -1 if the directory is gone.

    Until it is locked, another process may remove it as abandoned.
    """
    try:
        fd = os.open(path, os.O_RDONLY)
    except FileNotFoundError:
        return -1
    with suppress(OSError):  # The file system has no locks, so no engine can open on it.
        fcntl.flock(fd, fcntl.LOCK_EX)
    if os.path.exists(path):
        return fd
    os.close(fd)
    return -1


def remove_abandoned(directory: Path) -> list[str]:
    """Remove scratch directories whose processes were killed; return their names.

    One that cannot be removed, such as another user's, is skipped: it only wastes some space.
    """
    removed: list[str] = []
    for path in [directory / one for one in names_in(directory) if one.startswith(SCRATCH_PREFIX)]:
        with suppress(OSError):
            fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
            try:
                fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                _remove_scratch(path, fd)
                removed.append(path.name)
            finally:
                os.close(fd)
    return removed


def measure_methods(
    scratch: Path, methods: Sequence[Method], *, writes: int, budget_ns: int
) -> list[Timing]:
    """Time up to `writes` writes of each method, all within about `budget_ns`."""
    deadline_ns = perf_counter_ns() + budget_ns
    with ExitStack() as open_probes:
        probes = [
            open_probes.enter_context(closing(_Probe(scratch / method, method)))
            for method in methods
        ]
        while any(probe.wants(writes) for probe in probes):
            for probe in probes:
                probe.write_some(min(_ROUND_WRITES, writes - len(probe.took_ns)), deadline_ns)
            if perf_counter_ns() > deadline_ns:
                break
        return [probe.timing() for probe in probes]


def measure_rate(
    scratch: Path, method: Method, *, in_flight: int, writes: int, budget_ns: int
) -> Rate:
    """Measure durable writes per second, with one thread for each write in flight."""
    with ExitStack() as open_probes:
        probes = [
            open_probes.enter_context(closing(_Probe(scratch / f"rate-{index}", method)))
            for index in range(in_flight)
        ]
        start_ns = perf_counter_ns()
        threads = [
            threading.Thread(
                target=probe.write_some, args=(writes // in_flight, start_ns + budget_ns)
            )
            for probe in probes
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        took_ns = perf_counter_ns() - start_ns
        done = sum(len(probe.took_ns) for probe in probes)
        error = next((probe.error for probe in probes if probe.error), "")
    return Rate(method, in_flight, 0.0 if error else done * 1e9 / took_ns, error)


class _Probe:
    """One scratch file and the durations of the writes to it."""

    def __init__(self, path: Path, method: Method) -> None:
        self.method = method
        self.took_ns: list[int] = []
        self.error = ""
        self._put = put_of(method)
        self._fd = -1
        memory = aligned_memory(BLOCK_SIZE)
        # Random data, so that no storage layer can compress it.
        memory[:] = os.urandom(BLOCK_SIZE)
        self._block = memoryview(memory)
        _fill(path)
        try:
            self._fd = os.open(path, open_flags(method))
        except OSError as error:
            self.error = str(error.strerror)

    def wants(self, writes: int) -> bool:
        return not self.error and len(self.took_ns) < writes

    def write_some(self, count: int, deadline_ns: int) -> None:
        for _ in range(count):
            enough = len(self.took_ns) >= _WRITES_MIN
            if self.error or (enough and perf_counter_ns() > deadline_ns):
                return
            offset = len(self.took_ns) % SCRATCH_BLOCKS * BLOCK_SIZE
            start_ns = perf_counter_ns()
            try:
                self._put(self._fd, self._block, offset)
            except OSError as error:
                self.error = str(error.strerror)
                return
            self.took_ns.append(perf_counter_ns() - start_ns)

    def timing(self) -> Timing:
        if self.error or not self.took_ns:
            return Timing(self.method, 0, 0, 0, self.error or "nothing was measured")
        took = sorted(self.took_ns)
        count = len(took)
        return Timing(self.method, count, took[count // 2], took[min(count - 1, count * 99 // 100)])

    def close(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1


def _fill(path: Path) -> None:
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    try:
        with os.fdopen(os.dup(fd), "wb") as file:
            file.write(os.urandom(SCRATCH_BLOCKS * BLOCK_SIZE))
        sync_file(fd)
        drop_cache(fd)  # As for a segment. The first write to a cached block is slower.
    finally:
        os.close(fd)
