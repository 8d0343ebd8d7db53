"""Options of `start` and `run`, as `engine.options(...)` collects them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, get_args

import msgspec

from fusee.api.run_options import RunOptions
from fusee.base.names import check_id, check_name
from fusee.engine.command_types import OnConflict, Reuse
from fusee.engine.commands.start import StartPolicy
from fusee.record.attributes import Attributes, changed
from fusee.sdk.ops.search import SearchChange, check_count, collect
from fusee.sdk.retry import Duration
lazy from fusee.sdk.interceptors import InterceptorChain
lazy from fusee.sdk.queues import Queue, with_queue


class StartOptions(msgspec.Struct, frozen=True):
    """The start options of one view of an engine."""

    policy: StartPolicy = StartPolicy()
    version: str | None = None
    request_id: str | None = None
    search: tuple[SearchChange, ...] = ()
    attributes: Attributes = {}
    """The search attributes that `search` gives. New runs share this dict and never change it."""
    run_options: RunOptions = RunOptions()
    sent_options: RunOptions | None = None
    """What a request carries: `run_options`, or None if they make no difference."""
    waits_for_worker: bool = True
    interceptors: InterceptorChain | None = None
    """The interceptors that a start has yet to pass."""

    def with_headers(self, headers: Mapping[str, str]) -> StartOptions:
        """Return a copy with other headers. Raises an error for bad ones."""
        options = self.run_options.with_headers(headers)
        sent = None if options.is_empty else options
        return msgspec.structs.replace(self, run_options=options, sent_options=sent)

    def intercepted(self, headers: Mapping[str, str]) -> StartOptions:
        """Return the options of a start that has passed its interceptors with these headers."""
        return msgspec.structs.replace(self.with_headers(headers), interceptors=None)

    def with_run_options(
        self,
        delay: Duration | None,
        timeout: Duration | None,
        timeout_grace: Duration | None,
        memo: Mapping[str, Any] | None,
        queued: tuple[Queue | str | None, int | None, Duration | None],
        debounce: Duration | None,
        debounce_max: Duration | None,
    ) -> StartOptions:
        """Return a copy with the given options of the run replaced; see `RunOptions.updated`."""
        options = self.run_options.updated(delay, timeout, timeout_grace, memo)
        if queued != (None, None, None):
            options = with_queue(options, *queued)
        options = options.debounced(debounce, debounce_max)
        options.check_policy(self.policy.on_conflict, self.policy.reuse)
        sent = None if options.is_empty else options
        return msgspec.structs.replace(self, run_options=options, sent_options=sent)

    def updated(
        self,
        on_conflict: OnConflict | None,
        reuse: Reuse | None,
        version: str | None,
        request_id: str | None,
        search: Iterable[SearchChange] | None,
    ) -> StartOptions:
        """Return a copy with the given options replaced. Raises `ValueError` for a bad one."""
        for name, value, allowed in (
            ("on_conflict", on_conflict, get_args(OnConflict)),
            ("reuse", reuse, get_args(Reuse)),
        ):
            if value is not None and value not in allowed:
                raise ValueError(f"{name}={value!r}: one of {', '.join(map(repr, allowed))}")
        if request_id is not None:
            check_id(request_id, what="request_id")
        if version is not None:
            check_name(version, what="version")
        policy = StartPolicy(
            on_conflict or self.policy.on_conflict,
            reuse or self.policy.reuse,
        )
        changes = self.search if search is None else (*self.search, *search)
        return StartOptions(
            policy,
            version or self.version,
            request_id or self.request_id,
            changes,
            check_count(changed({}, collect(changes))) if changes else {},
            self.run_options,
            self.sent_options,
            self.waits_for_worker,
            self.interceptors,
        )
