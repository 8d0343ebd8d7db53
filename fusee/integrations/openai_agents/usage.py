"""Records the usage that a tool adds, as when it runs an agent within its step."""

import dataclasses
from collections.abc import Iterable
from typing import Any

from agents import Usage

from fusee.integrations.openai_agents.values import adapter_for


class UsageOfAttempt(Usage):
    """The usage that a tool sees. It keeps what the tool adds, as a nested run does."""

    added: tuple[Usage, ...] = ()

    def add(self, other: Usage) -> None:
        """Add to the totals, and keep a copy."""
        super().add(other)
        self.added += (copy_usage(other, Usage),)

    def records(self) -> list[Any]:
        """Return what `add` has contributed, as JSON data."""
        return [adapter_for(Usage).dump_python(added, mode="json") for added in self.added]

    def without_added(self) -> list[int]:
        """Return the totals, less those that `add` has contributed."""
        added = getattr(self, "added", ())
        totals = ("requests", "input_tokens", "output_tokens", "total_tokens")
        return [getattr(self, n) - sum(getattr(u, n) or 0 for u in added) for n in totals]


def copy_usage(usage: Usage, cls: type[Usage]) -> Any:
    """Return a copy as an instance of `cls`."""
    fields = {field.name: getattr(usage, field.name) for field in dataclasses.fields(Usage)}
    copied = object.__new__(cls)
    vars(copied).update(fields, request_usage_entries=list(usage.request_usage_entries))
    return copied


def add_usage(usage: Usage, records: Iterable[Any]) -> None:
    """Add the records of a step, in workflow code."""
    for record in records:
        usage.add(adapter_for(Usage).validate_python(record))
