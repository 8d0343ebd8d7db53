"""How a process reaches the engine of a backend: through the outbox, and with requests."""

import dataclasses
import os
import threading
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from django.apps import apps
from msgspec.structs import replace

from fusee.admin.encryption import ask_encrypted
from fusee.admin.messages import CallResult, Refusal, RefusalKind, SendCall
from fusee.admin.socket.client import NoOwner, OwnerClient, OwnerLost
from fusee.api.requests import Request, StartRequest
from fusee.base.errors import ConfigError, EngineError, KeyMissing, RunNotFound, WorkflowFinished
from fusee.embed.arguments import is_server_url, resolve_cipher
from fusee.embed.engine import Engine
from fusee.integrations.database import OUTBOX_NAMES
from fusee.integrations.django import Database
from fusee.integrations.outbox import MARK, Outbox, OutboxRequest, Row
from fusee.io.host import fork
from fusee.runtime.config import MEMORY, EngineConfig
from fusee.runtime.config_loader import load_config

ANSWER_S = 10.0
"""How long a request waits for the engine on this host."""
_ERRORS: dict[str, type[Exception]] = {
    RefusalKind.NOT_FOUND: RunNotFound,
    RefusalKind.FINISHED: WorkflowFinished,
    RefusalKind.KEY_MISSING: KeyMissing,
}


class _TaskOutbox(Outbox):
    """An outbox whose delays count from the writing of a row, and not from its delivery."""

    def request_of(self, row: Row) -> OutboxRequest:
        request = super().request_of(row)
        if isinstance(request, StartRequest) and request.options and request.options.delay_us:
            age_us = max(0, time.time_ns() // 1000 - row.created_us)
            delay_us = max(0, request.options.delay_us - age_us)
            return replace(request, options=replace(request.options, delay_us=delay_us))
        return request


class TaskDatabase(Database):
    """The outbox of one backend. It has its own name, so that no other relay takes its rows."""

    def __init__(self, alias: str, using: str, key_file: Path | None) -> None:
        super().__init__(using, key=key_file, outbox=f"django.tasks.{alias}")
        self._outbox = _TaskOutbox(self._outbox.driver, self._outbox.name, self._outbox.cipher)
        del OUTBOX_NAMES[self]  # `fusee run` must still find the application's only `Database`.

    def find(self, workflow_id: str) -> tuple[StartRequest, str] | None:
        """Return a start that is still in the outbox, and why it was refused or else ""."""
        model: Any = apps.get_model("fusee", "OutboxRow")  # Apps may load after this module.
        rows = model.objects.using(self._using)
        rows = rows.filter(outbox=self._outbox.name, workflow_id=workflow_id)
        for *fields, is_refused in rows.values_list(*Row._fields, "is_refused")[:1]:
            row = Row(*fields)
            if isinstance(request := self._outbox.request_of(row), StartRequest):
                return request, row.error if is_refused else ""
        return None

    def take_back(self, workflow_id: str) -> bool:
        """Delete a start unless it may have reached the engine; return whether it is deleted."""
        model: Any = apps.get_model("fusee", "OutboxRow")
        rows = model.objects.using(self._using).exclude(error__contains=MARK)
        rows = rows.filter(outbox=self._outbox.name, workflow_id=workflow_id, lease="")
        # `delete()` may select first, and would then delete a row that a relay has leased since.
        return bool(rows._raw_delete(self._using))


class Link:
    """The configuration of a backend's engine, and the ways to it. Any thread may use it."""

    def __init__(self, alias: str, using: str, settings: Mapping[str, Any]) -> None:
        """Read the configuration. Raises `ConfigError`."""
        self.loaded = load_config(overrides=settings)
        self.config = config = self.loaded.config
        if os.fspath(config.dir) == MEMORY:
            raise ConfigError("an engine in memory would lose its tasks; give it a directory")
        key_file = None if config.encryption_key_file is None else Path(config.encryption_key_file)
        self.database = TaskDatabase(alias, using, key_file)
        self._cipher = resolve_cipher(None, config)
        self._client: Engine | None = None
        self._lock = threading.Lock()
        fork.call_in_child(self._forget_client)

    def call[R](self, request: Request[R]) -> R:
        """Execute a request. Raises `RunNotFound` or `EngineError`."""
        if not is_server_url(self.config):
            return self._call_owner(request)
        client = self._open_client()
        return client._state.bridge.call(lambda: client._client().call(request))  # pyright: ignore[reportPrivateUsage]

    def _call_owner[R](self, request: Request[R]) -> R:
        """Ask the process that has the directory open, as the `fusee` command does."""
        try:
            with OwnerClient.connect(Path(self.config.dir), ANSWER_S) as owner:
                answer = ask_encrypted(self._cipher, SendCall(request), owner.ask)
        except (NoOwner, OwnerLost, OSError) as error:
            raise EngineError(
                f"no engine of the tasks answers now: {error}. `manage.py fusee_tasks` must"
                " run on this host as this user, or else the setting dir must name a server"
            ) from error
        if isinstance(answer, Refusal):
            raise _ERRORS.get(answer.kind, EngineError)(answer.text)
        assert isinstance(answer, CallResult), answer
        return request.result_of(answer.answer)

    def _open_client(self) -> Engine:
        with self._lock:
            if self._client is None:
                config = self.config  # Its ports belong to the command.
                own = EngineConfig(
                    dir=config.dir,
                    worker=dataclasses.replace(config.worker, name=None, exit_after=None),
                    application=config.application,
                    encryption_key_file=config.encryption_key_file,
                    defer_encryption=config.defer_encryption,
                )
                client = Engine.open(config=own)
                client.sync.open()
                self._client = client
            return self._client

    def _forget_client(self) -> None:
        self._client, self._lock = None, threading.Lock()
