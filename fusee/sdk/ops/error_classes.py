"""Compare the classes of a rebuilt Python error with those that its run first saw (J-25)."""

import sys
from collections.abc import Iterator
from typing import Any, Protocol, cast

import msgspec

from fusee.base.language import is_host
from fusee.engine.program import UNDECODED, OpResult
from fusee.sdk.ops.seen_errors import ErrorReceiver, first_seen, record_classes, report_loss
from fusee.values.failure.decode import decode_failure, find_class
from fusee.values.failure.libraries import is_library_class
from fusee.values.failure.recorded import BASES_ATTRIBUTE, ExceptionRecord
from fusee.values.main_module import MAIN_NAMES
lazy from fusee.journal.machine import Machine
lazy from fusee.sdk.ops import moved_classes
lazy from fusee.sdk.ops.moved_classes import follow_old_name

_read = msgspec.json.Decoder(ExceptionRecord).decode
_PERMANENT = ("builtins:", "fusee.")


class PythonReceiver(ErrorReceiver, Protocol):
    """The activation of a workflow in Python."""

    def had_module(self, name: str) -> bool:
        """Return whether a module was imported when the engine opened."""
        ...


def read_error(receiver: PythonReceiver, arrival: OpResult) -> Exception:
    """Return the error of an operation. Record its classes, or compare them with that record."""
    machine, position = receiver.machine, arrival.position
    seen = None if is_host() else first_seen(machine, position)
    for name in seen or ():
        if find_class(name) is None and _is_first(machine, name):
            follow_old_name(name)
    error: Exception = (
        decode_failure(arrival.payload) if arrival.value is UNDECODED else arrival.value
    )
    if is_host() or not arrival.payload:  # A host's program has the classes.
        return error
    parts = list(_parts_of(error, _read(arrival.payload)))
    if machine.history is None:
        found = (name for name, is_found in parts if is_found)
        record_classes(receiver, position, {n: receiver.had_module(_module(n)) for n in found})
    for name, is_found in parts:
        # A new error may be of a class that only its step worker has.
        if not is_found and (arrival.recorded if seen is None else name in seen):
            _review(receiver, position, name, seen)
    return error


def _is_first(machine: Machine, *subject: object) -> bool:
    """Return whether a replay asks this for the first time. A search for a class takes long."""
    history = machine.history
    if history is None:
        return True
    history.reviews[subject] = count = history.reviews.get(subject, 0) + 1
    return count == 1


def _module(name: str) -> str:
    return name.partition(":")[0]


def _parts_of(error: BaseException, first: ExceptionRecord) -> Iterator[tuple[str, bool]]:
    """Yield each recorded class that code may ask for, and whether its exception has that class.

    Those are the error, the members of groups, and the causes. The causes within libraries are
    left out, because an upgrade often moves them, and workflows rarely know them.
    """
    related = {node.number: node for node in first.related}
    pending, visited = [(error, first, True)], set[int]()
    while pending:
        exc, node, is_direct = pending.pop()
        node = related.get(node.same_as, node)
        if node.same_as or id(node) in visited:
            continue
        visited.add(id(node))
        is_found = BASES_ATTRIBUTE not in vars(exc) and type(exc) is not ExceptionGroup
        has_name = not (node.run_time_class or "<locals>" in node.type)
        may_matter = is_direct or not is_found or not is_library_class(type(exc))
        if has_name and may_matter and not node.type.startswith(_PERMANENT):
            yield node.type, is_found
        if node.cause is not None and exc.__cause__ is not None:
            pending.append(
                (exc.__cause__, node.cause, is_direct and node.type.startswith("fusee."))
            )
        if node.group and isinstance(exc, ExceptionGroup):
            members = zip(cast("Any", exc).exceptions, node.group, strict=False)
            pending += [(member, part, is_direct) for member, part in members]


def _review(
    receiver: PythonReceiver, position: int, name: str, seen: dict[str, bool] | None
) -> None:
    """Report a class that an error lacks, unless its module may only not be imported yet."""
    module, was_early, history = _module(name), bool(seen and seen[name]), receiver.machine.history
    record = None if history is None else history.errors_seen.get(position)
    if not _is_first(receiver.machine, name, was_early, record and record.build):
        return
    if find_class(name) is not None:
        why, is_certain = "that class no longer fits the recorded fields", seen is not None
        if not is_certain:
            return  # The class may never have fitted.
    elif module in sys.modules and (seen is not None or module not in MAIN_NAMES):
        if moved_classes.may_be_made_later(name):
            return
        why, is_certain = f"the module {module} no longer has that class", True
    elif seen is not None and not moved_classes.exists(module):
        why, is_certain = f"the module {module} no longer exists", True
    elif (was_early or seen is None) and (namesake := moved_classes.namesake_of(name)):
        why, is_certain = f"the code imports {namesake} instead", was_early
    elif was_early:
        why, is_certain = f"the code no longer imports the module {module}", False
    else:
        return
    report_loss(receiver, position, name, why, is_certain=is_certain)
