"""The modules that an engine imports shortly after it has opened.

They answer the `fusee` command, searches and the pages of a journal. Workflows and steps never need
them, so a short-lived process ends without them. Their users import them at the first request.

An engine that stays open does not wait for that request. By then a deploy may have replaced the
package on disk, and the process would mix two releases.
"""

from __future__ import annotations

import importlib
import sys
from typing import TYPE_CHECKING

from fusee.base.logging import logger
from fusee.runtime.service import Service

if TYPE_CHECKING:
    import asyncio

LOGGER = logger("fusee")
DELAY_S = 1.0
LATE_MODULES = (
    "fusee.sdk.queues",
    "fusee.embed.queues",
    "fusee.engine.commands.debounce",
    "fusee.engine.queues",
    "fusee.engine.queues.policy",
    "fusee.engine.queues.settings",
    "fusee.engine.queues.admitter",
    "fusee.engine.queues.runs",
    "fusee.wire.frame",
    "fusee.admin.messages",
    "fusee.admin.socket.connection",
    "fusee.runtime.admin_target",
    "fusee.search.expressions",
    "fusee.search.parser",
    "fusee.store.search.executor",
    "fusee.record.failure.report",
    "fusee.engine.reports.journal_reader",
    "fusee.client.code_types",
    "fusee.engine.commands.fork",
    "fusee.client.bulk",
    "fusee.embed.bulk",
    "fusee.engine.reports.unread_signal",
)
"""Each comes after those that it imports, so that no single import holds up the loop for long."""


def missing_modules() -> list[str]:
    """Return the late modules that this process has not imported yet."""
    return [name for name in LATE_MODULES if name not in sys.modules]


def import_late_modules() -> None:
    """Import the late modules now."""
    for name in LATE_MODULES:
        importlib.import_module(name)


class LateImportService(Service):
    """Imports the missing modules after `DELAY_S`, one in each iteration of the loop."""

    _next: asyncio.Handle

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop

    def start(self) -> None:
        self._next = self._loop.call_later(DELAY_S, self._import_one)

    def close(self) -> None:
        self._next.cancel()

    def _import_one(self) -> None:
        if not (missing := missing_modules()):
            return
        try:
            importlib.import_module(missing[0])
        except Exception as error:
            LOGGER.warning(
                "%s cannot be imported (%r); workflows run all the same, but searches and the fusee"
                " command may fail. If Fusee was replaced on disk, restart this process",
                missing[0],
                error,
            )
        else:
            self._next = self._loop.call_soon(self._import_one)
