"""The rules for cancellation, pauses, delayed starts, time limits and the queue of one run."""

from __future__ import annotations

from dataclasses import replace

from sim.model.semantics.events import Configured, Controlled, Debounced, Queued, require


class Control:
    """What was asked of a run from outside."""

    def __init__(self) -> None:
        self.options: Configured | None = None
        self.events: list[Controlled] = []
        self.is_cancel_delivered = False
        self.reset_us = 0
        """When a reset or a retry started the run. A grace period that it copies begins anew."""
        self.places: list[Queued] = []

    @property
    def deadline_us(self) -> int:
        """The time limit of the run's chain, or 0."""
        return self.options.deadline_us if self.options else 0

    def first(self, *actions: str, index: float = float("inf")) -> Controlled | None:
        """Return the first event of one of these actions, among those up to an index."""
        return next((e for e in self.events if e.action in actions and e.index <= index), None)

    def cancellation(self, index: float = float("inf")) -> Controlled | None:
        """Return the request to cancel the run. The time limit is such a request too."""
        return self.first("cancel", "time_out", index=index)

    def is_paused(self, index: float = float("inf")) -> bool:
        """Return whether the run is paused, now or at an index."""
        actions = [e.action for e in self.events if e.index <= index]
        return actions.count("pause") > actions.count("resume")

    def needs_slot(self, index: float = float("inf")) -> bool:
        """Return whether the run has a queue and no slot of it, now or at an index."""
        stages = [place.stage for place in self.places if place.index <= index]
        return bool(self.places) and (stages or ["outside"])[-1] not in ("admitted", "kept")

    def has_waited_too_long(self, at_us: int) -> bool:
        """Return whether the run has been in its queue for its whole `queue_timeout`."""
        joined = [place for place in self.places if place.stage == "waiting"]
        is_late = any(0 < one.timeout_us <= at_us - one.at_us for one in joined[-1:])
        return is_late and self.needs_slot()

    def move_in_queue(self, event: Queued) -> None:
        """Follow the run's place in its queue. The time limit begins at the admission."""
        self.places.append(event)
        if event.stage == "admitted" and self.options and self.options.timeout_us:
            self.options = replace(self.options, deadline_us=event.at_us + self.options.timeout_us)

    def move_start(self, event: Debounced) -> None:
        """Follow a debounced start that has replaced the input. The time limit moves along."""
        if (options := self.options) is not None:
            moved_us = event.start_us - max(options.start_us, options.at_us)
            deadline_us = options.deadline_us and options.deadline_us + moved_us
            self.options = replace(options, start_us=event.start_us, deadline_us=deadline_us)

    def would_change(self, action: str, index: float = float("inf")) -> bool:
        """Return whether a request changes an open run. Otherwise it must not be recorded."""
        if action in ("pause", "resume"):
            return self.is_paused(index) == (action == "resume")
        if action == "cancel":
            return self.cancellation(index) is None
        return self.first(action, index=index) is None

    def apply(self, event: Controlled) -> None:
        """Check and add a request."""
        require(self.would_change(event.action), f"the {event.action} is recorded twice")
        if event.action == "time_out" and not event.is_copy:
            is_due = 0 < self.deadline_us <= event.at_us or self.has_waited_too_long(event.at_us)
            require(is_due, "the run times out before its limit")
        self.events.append(event)

    def require_may_advance(self, at_us: int) -> None:
        """Check that the code may take a turn."""
        require(not self.is_paused(), "the code of a paused run advances")
        require(not self.needs_slot(), "the code advances without a slot of its queue")
        start_us = self.options.start_us if self.options else 0
        require(at_us >= start_us, "the code begins before its delay ends")

    def is_past_grace(self, at_us: int) -> bool:
        """Return whether the run may be closed as timed out without its code."""
        options = self.options
        time_out = self.first("time_out")
        if options is None or time_out is None or not options.deadline_us:
            return False
        since_us = self.reset_us if time_out.is_copy else options.deadline_us
        return at_us >= since_us + options.grace_us
