"""Applies a tool's changes to a context that other code may have changed in the meantime.

Each function takes the `current` value of workflow code, a copy from `before` the tool's call, and
the value `after` it. The `path` names the value in errors.
"""

# The values are the application's, and have any type.
# pyright: reportUnknownVariableType=false, reportUnknownArgumentType=false
# pyright: reportUnknownMemberType=false

import copy
from collections.abc import Iterable
from typing import Any

from pydantic import BaseModel

from fusee.integrations.fingerprints import warn_of_difference
from fusee.integrations.openai_agents.identities import digest_of
from fusee.integrations.openai_agents.objects import (
    MISSING,
    Copies,
    fields_of,
    fill,
    has_fields,
    identical,
    is_object,
    parts,
    reachable,
    set_field,
)
from fusee.integrations.openai_agents.scope import DurabilityError, warn_or_refuse

_ALL_BELOW = "[]"
"""Follows a name in `merged_names` to cover every container below it."""


class MergeByValue:
    """Makes every change in place. The replay of a record without notes depends on that."""

    def __init__(self, tool: str) -> None:
        self._tool = tool

    def merge(self, path: str, current: Any, before: Any, after: Any) -> Any:
        """Return `current` with the change from `before` to `after`."""
        return current if before == after else self._combine(path, current, before, after)

    def _combine(self, path: str, current: Any, before: Any, after: Any) -> Any:
        if type(current) is type(before) is type(after):
            if has_fields(current):
                return self._combine_fields(path, current, before, after)
            if isinstance(current, set):
                if (before ^ after) & (before ^ current):
                    self._report_same_member(path)
                current -= before - after
                current |= after - before
                return current
            if isinstance(current, list) and after[: len(before)] == before:
                added = after[len(before) :]
                if current != before and any(current.count(x) > before.count(x) for x in added):
                    self._report_same_member(path)
                current.extend(self._install(path, item) for item in added)
                return current
        if current != before:
            raise self._conflict(path)
        return self._replace(path, current, after)

    def _combine_fields(self, path: str, current: Any, before: Any, after: Any) -> Any:
        old, new, fields = self._fields(before), self._fields(after), self._fields(current)
        for name in {**old, **new}:
            if self._is_untouched(after, name):
                continue
            values = (one.get(name, MISSING) for one in (fields, old, new))
            merged = self.merge(f"{path}.{name}", *values)
            if merged is not fields.get(name, MISSING):
                if _is_frozen(current):  # Others may hold it, and rely on its value.
                    current = copy.copy(current)
                assign(current, name, merged)
        return current

    def _is_untouched(self, _after: Any, _name: str, /) -> bool:
        return False

    def _fields(self, value: Any) -> Any:
        return fields_of(value)

    def _replace(self, path: str, current: Any, after: Any) -> Any:
        if isinstance(current, list) and isinstance(after, list):
            current[:] = after
            return current
        return self._install(path, after)

    def _install(self, _path: str, after: Any, /) -> Any:
        return after

    def _report_same_member(self, path: str) -> None:
        # An unpatched run has merged such changes, and its replay must do so again.
        warn_of_difference(self._same_member_text(path))

    def _same_member_text(self, path: str) -> str:
        return (
            f"tool '{self._tool}' and other code have made the same change to the context's field "
            f"'{path}' in parallel. If the tool depends on that field, "
            "it has seen a stale value; use durable(agent, sequential_tools=True)"
        )

    def _conflict(self, path: str) -> DurabilityError:
        return DurabilityError(
            f"tool '{self._tool}' changed the context's field '{path}', which other code changed "
            "while the tool ran, so it has acted on a stale value; let tools take turns, with "
            "durable(agent, sequential_tools=True)"
        )


class MergeByIdentity(MergeByValue):
    """Changes the objects that the tool has changed, and assigns those that it has assigned.

    It combines values only where other code has changed them too.
    """

    def __init__(
        self, tool: str, snapshot: Copies, origins: Copies, touched: list[str], merged: list[str]
    ) -> None:
        """`origins` leads from `after` to `before`, and `snapshot` from there to `current`."""
        super().__init__(tool)
        self._snapshot, self._origins, self._touched = snapshot, origins, set(touched)
        self._stale = {id(x) for x in snapshot if not snapshot.match(x, snapshot.original(x))}
        self._merged = merged
        """The record's `merged_names`. Release 0.4.0 listed fewer, and refused the others."""
        self._installed: dict[int, Any] = {}

    def merge(self, path: str, current: Any, before: Any, after: Any) -> Any:
        """Return `current` with the change from `before` to `after`."""
        if self._origins.match(after, before):
            return current
        origins = self._origins.original(after), self._snapshot.copy_of(current)
        if is_object(before):
            is_free = origins[1] is before and (
                origins[0] is before or id(before) not in self._stale
            )
        else:
            is_free = identical(current, before) or current == before != after
        if is_free:
            return self._install(path, after)
        if before == after and (
            not is_object(before) or (identical(current, after) and origins[0] is origins[1])
        ):
            return current  # The tool has, for example, only changed the exponent of a decimal.
        if not is_object(before) or any(
            one is not MISSING and one is not before for one in origins
        ):
            raise self._conflict(path)
        if identical(before, after):  # The tool has only replaced it with a copy.
            return current
        return self._combine(path, copy.copy(current), before, after)

    def _install(self, path: str, after: Any, /) -> Any:
        """Return the object of workflow code for which `after` stands, with the tool's changes."""
        if not is_object(after):
            return after
        if id(after) not in self._installed:
            before = self._origins.original(after)
            value = self._snapshot.original(before)
            if before is MISSING:
                value = self._fill(path, copy.copy(after), after)
            elif not self._origins.match(after, before):
                if id(before) in self._stale:
                    value = self._combine(path, value, before, after)
                else:
                    value = self._fill(path, value, after)
            self._installed[id(after)] = value
        return self._installed[id(after)]

    def _fill(self, path: str, target: Any, after: Any) -> Any:
        items = {key: self._install(f"{path}.{key}", item) for key, item in parts(after).items()}
        if isinstance(target, tuple) or _is_frozen(target):
            old = parts(target)
            if old.keys() == items.keys() and all(
                item is old[key] if is_object(item) else identical(item, old[key])
                for key, item in items.items()
            ):
                return target
            target = copy.copy(target)
        return fill(target, after, items)

    def _is_untouched(self, after: Any, name: str, /) -> bool:
        # A replay may have built another value there, which would look like the tool's change.
        is_new = self._origins.original(after) is MISSING
        return not is_new and digest_of([name]) not in self._touched

    def _fields(self, value: Any) -> Any:
        return parts(value)

    def _replace(self, path: str, current: Any, after: Any) -> Any:
        if type(current) is type(after):
            return self._fill(path, current, after)
        return self._install(path, after)

    def _report_same_member(self, path: str) -> None:
        *outer, last = path.split(".")
        if last not in self._merged and all(one + _ALL_BELOW not in self._merged for one in outer):
            raise self._conflict(path)
        warn_or_refuse(self._same_member_text(path))


def merged_names(changed: Iterable[str]) -> list[str]:
    """Return the names under which equal changes of parallel tools are merged: all that changed.

    Release 0.4.0 reads this list too, so both releases replay a record alike.
    """
    names = {field.partition(".")[0] for field in changed}  # The key of a dict may have dots.
    return sorted(names | {name + _ALL_BELOW for name in names})


def touched_names(fields: dict[str, Any], copies: Copies) -> list[str]:
    """Return the digests of the field names and keys under which a tool has changed a copy."""
    names: set[str] = set()
    for one in reachable(fields):
        if has_fields(original := copies.original(one)):
            old, new = parts(original), parts(one)
            for name in old | new:
                if not copies.match(new.get(name, MISSING), old.get(name, MISSING)):
                    names.add(digest_of([name]))
    return sorted(names)


def assign(owner: Any, name: str, value: Any) -> None:
    """Set or remove a field. In a model, a field with another value counts as set."""
    if isinstance(owner, BaseModel) and value != fields_of(owner).get(name, MISSING):
        owner.model_fields_set.add(name)
    set_field(owner, name, value)


def _is_frozen(value: Any) -> bool:
    if isinstance(value, BaseModel):
        return bool(value.model_config.get("frozen"))
    return bool(getattr(getattr(value, "__dataclass_params__", None), "frozen", False))
