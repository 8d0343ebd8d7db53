"""Check whether a replica has the keys and the code to take over its group's runs (EN-21, AD-22).

The service reads stored runs only while a peer has a key or code that this replica lacks, as in a
rotation or a deploy, or while no quorum has this replica's first key. It then repeats the search,
because runs start, end and are deleted.
"""

import asyncio
import sqlite3
from collections.abc import Callable

from fusee.admin.status.schedules import scheduled_code
from fusee.base.errors import FuseeError
from fusee.engine.encryption.key_agreement import WITHHELD, GroupKeys
from fusee.engine.encryption.policy import has_marker
from fusee.engine.encryption.stored_keys import key_ids_of, newest_key_id
from fusee.engine.runs.run_table import DamagedTable
from fusee.io.host.background import StillWorking
from fusee.runtime.service import Service
lazy from fusee.engine.core import Core
lazy from fusee.node.engine_monitor import EngineMonitor
lazy from fusee.runtime.store_sync.feeder import RunStoreService

PAUSE_FACTOR = 20
"""The pause after each slice of a search is this many times as long as the slice took."""
SLICE_S, SLICE_RUNS = 0.002, 200
REPEAT_S_MIN, REPEAT_S_MAX = 1.0, 60.0
CODE_NAMED_MAX = 10


class TakeoverCheckService(Service):
    """Tells the node what keeps this replica's engine from taking over."""

    def __init__(
        self,
        core: Core,
        monitor: EngineMonitor,
        store: RunStoreService,
        *,
        loop: asyncio.AbstractEventLoop,
        runnable: list[tuple[str, str]],
        step_down: Callable[[], object],
    ) -> None:
        self._core = core
        self._monitor = monitor
        self._store = store
        self._loop = loop
        self._runnable = frozenset(runnable)
        self._step_down = step_down
        self._inputs: tuple[GroupKeys, bool, bool] | None = None
        self._stored_keys: frozenset[str] = frozenset()
        self._search: asyncio.Task[None] | None = None
        self._is_closed = False

    def start(self) -> None:
        self._core.encryption.is_shared = lambda key_id: self._monitor.keys().is_shared(key_id)
        self._monitor.on_announced = self.tick
        self.tick()

    def tick(self) -> None:
        """Judge again if the peers' settings or the engine's encryption have changed."""
        core = self._core
        if self._is_closed:
            return
        is_withheld = core.encryption.is_withheld and not core.gate.shut
        inputs = self._monitor.keys(), has_marker(core), is_withheld
        if inputs == self._inputs:
            return
        self._inputs = keys, is_encrypted, _ = inputs
        if is_withheld and is_encrypted and keys.is_shared(keys.own.key_ids[0]):
            self._step_down()  # Only a new reign resumes the runs that this one has held.
        self._report_keys()
        if self._search is not None:
            self._search.cancel()
        self._search = self._loop.create_task(self._search_while_needed(keys, is_encrypted))

    def close(self) -> None:
        self._is_closed = True
        if self._search is not None:
            self._search.cancel()

    async def wait_closed(self) -> None:
        if self._search is not None:
            await asyncio.wait((self._search,))

    def _report_keys(self) -> None:
        assert self._inputs is not None
        keys, is_encrypted, is_withheld = self._inputs
        problem = keys.problem(is_encrypted=is_encrypted, stored=self._stored_keys)
        if is_encrypted and not keys.own.key_ids:
            problem = problem or "has no encryption key"
        elif is_withheld and not keys.is_shared(keys.own.key_ids[0]):
            problem = problem or WITHHELD.format(keys.own.key_ids[0])
        self._monitor.note_key_problem(problem)
        if self._core.gate.shut and keys.is_first_key_unshared:  # Predict a backup's next reign.
            is_withheld = keys.own.key_ids[0] not in self._stored_keys
        encrypts = keys.own.key_ids and (is_encrypted or keys.own.wants_encryption)
        self._monitor.note_key_in_use(keys.own.key_ids[0] if encrypts and not is_withheld else "")

    async def _search_while_needed(self, keys: GroupKeys, is_encrypted: bool) -> None:
        has_other_code = any(one.code != keys.own.code for one in keys.peers)
        if not has_other_code:
            self._monitor.note_missing_code(())
        while True:
            began_s, is_settled = self._loop.time(), False
            try:
                if is_encrypted:
                    self._stored_keys = await self._find_keys(keys)
                    self._report_keys()
                if has_other_code:
                    self._monitor.note_missing_code(await self._find_missing_code())
                lacks_key = keys.lacked or self._stored_keys.difference(keys.own.key_ids)
                depends_on_data = lacks_key or keys.is_first_key_unshared
                is_settled = not (has_other_code or (is_encrypted and depends_on_data))
            except StillWorking:
                return  # This task was cancelled, and a closing engine waits for its end.
            except FuseeError, DamagedTable, RuntimeError, sqlite3.Error:
                pass  # The store is busy, unreadable or replaced, or no thread is free: try again.
            if is_settled:
                return
            pause_s = PAUSE_FACTOR * (self._loop.time() - began_s)
            await asyncio.sleep(min(REPEAT_S_MAX, max(REPEAT_S_MIN, pause_s)))

    async def _find_keys(self, keys: GroupKeys) -> frozenset[str]:
        """Return the key of the newest data, and the lacked keys of the first run that has any."""
        table = self._core.table
        newest = frozenset(filter(None, [newest_key_id(table)]))
        if not keys.lacked or newest.difference(keys.own.key_ids):
            return newest
        began_s = self._loop.time()
        for count, run in enumerate(table.all(), 1):
            if needed := keys.lacked.intersection(key_ids_of(table, run)):
                return newest | needed
            if (took_s := self._loop.time() - began_s) > SLICE_S or count % SLICE_RUNS == 0:
                await asyncio.sleep(min(REPEAT_S_MIN, PAUSE_FACTOR * took_s))
                began_s = self._loop.time()
        return newest

    async def _find_missing_code(self) -> tuple[str, ...]:
        search = self._store.feeder.search
        needed = await scheduled_code(search.find)
        needed.update((name, version) for _, name, version in await search.open_code())
        loaded = self._runnable.union((name, None) for name, _ in self._runnable)
        missing = (
            name if version is None else f"{name}@{version}" for name, version in needed - loaded
        )
        return tuple(sorted(missing)[:CODE_NAMED_MAX])
