"""Stand-ins for a process that owns a directory, each in a thread of this process."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextlib import contextmanager

from fusee import Engine
from fusee.admin.messages import OwnerInfo
from fusee.admin.socket.server import AdminServer
from fusee.base.format_levels import NEWEST_LEVEL
from tests.support.apps import dev_shop as shop
from tests.support.waiting import wait_until


class Loop:
    """An event loop in a thread of its own."""

    def __init__(self):
        self.loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self.loop.run_forever)
        self._thread.start()

    def call(self, make: Callable[[], Awaitable]):
        """Run a coroutine there; return what it returns."""

        async def run():
            return await make()

        return self.begin(run).result(300)

    def begin(self, make) -> Future:
        return asyncio.run_coroutine_threadsafe(make(), self.loop)

    def close(self):
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join(300)
        self.loop.close()


class LiveEngine:
    """An engine in another thread, which can be reached only through its socket."""

    def __init__(self, directory, workflows=None, **settings):
        self.thread = Loop()
        self.engine = Engine.open(
            directory, workflows=workflows or shop.workflows, drain=0.05, **settings
        )
        try:
            self.thread.call(self.engine.__aenter__)
        except BaseException:
            self.thread.close()
            raise

    def call(self, make):
        return self.thread.call(make)

    def start(self, workflow, workflow_id, *args):
        return self.call(lambda: self.engine.start(workflow, workflow_id, *args))

    def until_waiting(self, workflow_id, position):
        """Return once an operation of a run waits for the world."""

        async def look():
            info = await self.engine.get("", workflow_id).describe()
            return position in {p.position for p in info.pending}

        wait_until(lambda: self.call(look))

    def until_held(self, workflow_id):
        async def look():
            return (await self.engine.get("", workflow_id).describe()).held is not None

        wait_until(lambda: self.call(look))

    def close(self):
        self.call(self.engine.close)
        self.thread.close()


@contextmanager
def live(directory, workflows=None, **settings):
    owner = LiveEngine(directory, workflows, **settings)
    try:
        yield owner
    finally:
        owner.close()


class ScriptedTarget:
    """An admin target whose calls do what the test specifies."""

    cipher = None
    is_confidential = False
    is_server = False

    def __init__(self, act, check_usable=lambda: None):
        self._act = act
        self.check_usable = check_usable

    def info(self):
        return OwnerInfo(1, "0", [], 0, 0, format_level=NEWEST_LEVEL)

    async def call(self, request):
        return await self._act()


@contextmanager
def strange(directory, act, check_usable=lambda: None, **options):
    """A socket in the directory behind which every call is `act`."""
    thread = Loop()

    async def open_it():
        target = ScriptedTarget(act, check_usable)
        server = AdminServer(directory, lambda: target, **options)
        server.open()
        return server

    try:
        server = thread.call(open_it)
        try:
            yield server
        finally:
            thread.call(server.close)
    finally:
        thread.close()
