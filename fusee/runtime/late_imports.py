"""The modules that an engine imports only when a request or a feature first needs them (LI-1).

By then a deploy may have replaced the package on disk, and the process would mix two releases. So
an engine reads the source of these modules when it opens, and a later import executes that source.
Reading a module costs a small part of the CPU time and the memory of importing it.
"""

from __future__ import annotations

import importlib
import os
import sys
from contextlib import suppress
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from types import CodeType

LATE_MODULES = (
    "fusee.admin.error_mapping",
    "fusee.admin.handler",
    "fusee.admin.messages",
    "fusee.admin.run_tree",
    "fusee.admin.socket.connection",
    "fusee.base.iso_times",
    "fusee.base.measurements",
    "fusee.base.worker_report",
    "fusee.client.audit",
    "fusee.client.bulk",
    "fusee.client.code_types",
    "fusee.client.start_check",
    "fusee.client.streams",
    "fusee.embed.bulk",
    "fusee.embed.queues",
    "fusee.embed.streams",
    "fusee.engine.audit_trail",
    "fusee.engine.commands.debounce",
    "fusee.engine.commands.fork",
    "fusee.engine.commands.reset",
    "fusee.engine.queues",
    "fusee.engine.queues.admitter",
    "fusee.engine.queues.policy",
    "fusee.engine.queues.runs",
    "fusee.engine.queues.settings",
    "fusee.engine.reports.journal_index",
    "fusee.engine.reports.journal_reader",
    "fusee.engine.reports.tree",
    "fusee.engine.reports.unread_signal",
    "fusee.engine.streams",
    "fusee.engine.streams.append",
    "fusee.engine.streams.read",
    "fusee.engine.streams.tail",
    "fusee.engine.streams.turn_items",
    "fusee.engine.streams.writes",
    "fusee.executor.item_buffer",
    "fusee.executor.items",
    "fusee.record.codec.json_schema",
    "fusee.record.codec.model_snapshots",
    "fusee.record.failure.report",
    "fusee.record.items",
    "fusee.runtime.admin_target",
    "fusee.sdk.queues",
    "fusee.sdk.streams",
    "fusee.search",
    "fusee.search.cursor",
    "fusee.search.expressions",
    "fusee.search.instants",
    "fusee.search.parser",
    "fusee.search.resolve",
    "fusee.search.tokenizer",
    "fusee.store.items",
    "fusee.store.search.executor",
    "fusee.store.search.held",
    "fusee.store.search.overview",
    "fusee.store.search.sql",
    "fusee.wire.body",
    "fusee.wire.frame",
)
"""With a module, list each one that it imports and that an open engine has not imported."""
_ROOT = os.path.dirname(os.path.dirname(os.path.dirname(__file__)))
_PACKAGE_FILE = f"{os.sep}__init__.py"


class _SavedSource(SourceFileLoader):
    """Loads a module as it was when this loader was created."""

    def __init__(self, name: str, path: str) -> None:
        super().__init__(name, path)
        self._source = self._read()

    def get_code(self, fullname: str) -> CodeType | None:
        """Use the cached bytecode if the file is unchanged, and otherwise compile the source."""
        with suppress(Exception):  # The file may be gone, or half written.
            code = super().get_code(fullname)
            if self._read() == self._source:  # A comparison before loading could miss a deploy.
                return code
        return self.source_to_code(self._source, self.path)

    def _read(self) -> bytes:
        with open(self.path, "rb", buffering=0) as file:
            return file.readall()


class _Finder:
    """An entry of `sys.meta_path` that finds the saved modules, even if their files are gone."""

    def __init__(self) -> None:
        self.loaders: dict[str, _SavedSource] = {}

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        """Return how to load a saved module, or None for any other."""
        if (loader := self.loaders.get(name)) is None:
            return None
        spec = ModuleSpec(name, loader, origin=loader.path)
        spec.has_location = True
        if loader.path.endswith(_PACKAGE_FILE):
            spec.submodule_search_locations = [os.path.dirname(loader.path)]
        return spec


_FINDER = _Finder()


def save_late_modules() -> None:
    """Read the source of each late module that this process has neither imported nor read."""
    unreadable: list[str] = []
    for name in LATE_MODULES:
        if name in sys.modules or name in _FINDER.loaders:
            continue
        stem = os.path.join(_ROOT, name.replace(".", os.sep))
        for path in (f"{stem}.py", stem + _PACKAGE_FILE):
            with suppress(OSError):
                _FINDER.loaders.setdefault(name, _SavedSource(name, path))
                break
        else:
            unreadable.append(name)
    finders: list[object] = [*sys.meta_path]
    if _FINDER.loaders and _FINDER not in finders:
        # The import hooks of tools that instrument code keep their precedence.
        sys.meta_path.insert(finders.index(PathFinder) if PathFinder in finders else 0, _FINDER)
    for name in unreadable:  # Fusee is in a zip file, or was installed without its source.
        with suppress(ImportError):  # A bundler may have left the module out. Its user will raise.
            importlib.import_module(name)


def import_late_modules() -> None:
    """Import the late modules now."""
    for name in LATE_MODULES:
        importlib.import_module(name)
