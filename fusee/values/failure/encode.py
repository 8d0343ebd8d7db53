"""Records an exception as bytes: its class, message, arguments, attributes, causes and traceback.

Nothing is pickled. Encoding never fails and never hides the error that it records: a value that
cannot be stored is replaced by a snapshot, and a long text is cut with a note.
`fusee.values.failure.decode` reads the bytes back.
"""

import traceback
from collections.abc import Iterable
from typing import Any, cast

import msgspec

from fusee.base.errors import StepCancelled
from fusee.base.limits import (
    ERROR_CHAIN_MAX,
    ERROR_TEXT_BYTES_MAX,
    MIB,
    TRACEBACK_BYTES_MAX,
)
from fusee.base.run_rules import WRITER
from fusee.values.codec.converters import converter_for
from fusee.values.codec.plan import class_of
from fusee.values.codec.scalars import write
from fusee.values.codec.tags import ANY, KEY
from fusee.values.failure.credentials import Redactor, mask_text
from fusee.values.failure.decode import decode_failure, is_error
from fusee.values.failure.exact_fields import FIELDS_ATTRIBUTE
from fusee.values.failure.libraries import adjust_state, is_library_class, validation_details
from fusee.values.failure.recorded import (
    EXACT_VERSION,
    FAILURE_TAG,
    RAISED_AGAIN,
    TEXT_MARK,
    TRACEBACK_MARK,
    ExceptionRecord,
    cut,
    first_builtin,
    frames_in,
    is_attribute_name,
    is_builtin,
    layout_base,
    members_of,
    name_of_class,
    repr_of,
    text_of,
)
from fusee.values.failure.runtime_classes import TEXT_ATTRIBUTE, is_made_at_run_time, recorded_bases
from fusee.values.failure.values import ValueWriter

__all__ = ["decode_failure", "encode_failure", "is_error", "raise_site"]

_BYTES_MAX = 1 * MIB
"""After this many bytes, version 1 cuts the texts of a failure to `_SHORT`."""
_SHORT = 256
_EXCEPTIONS_MAX = 100
_EXACT_EXCEPTIONS_MAX = 1000
_NESTING_MAX = 32
_ITEMS_MAX = 100
_FRAMES_MAX = 100
_MESSAGE_ATTRIBUTES = ("message", "msg", "strerror", "filename", "filename2")
_CANCELLED = "asyncio.exceptions:CancelledError"


def encode_failure(exc: BaseException) -> bytes:
    """Return the recorded form of an exception. Never raises."""
    try:
        error = _as_error(exc)
        if not WRITER.rules.stores_exact_failures:
            return write(_Version1Recorder().record(error, 0))
        return _encode_exactly(error, has_frames=True)
    except BaseException as bad:
        text = f"{mask_text(text_of(exc))} (not recorded in full: {type(bad).__name__})"
        return write(
            ExceptionRecord(type=name_of_class(type(exc)), text=cut(text, ERROR_TEXT_BYTES_MAX))
        )


def encode_caught(error: Exception) -> bytes:
    """Return the recorded form of an exception that workflow code passes to a step.

    It keeps a traceback that is already recorded, but has no frames of the workflow. Otherwise
    every deploy that moves a line would change the step's input.
    """
    return _encode_exactly(error, has_frames=False)


def _encode_exactly(error: BaseException, *, has_frames: bool) -> bytes:
    redactor = Redactor()
    recorded = (recorder := _ExactRecorder(redactor, has_frames)).record(error)
    if WRITER.rules.masks_attributes:
        for message in recorder.messages:
            redactor.note_message(message)
    # They may also occur in texts that the first pass had written.
    if redactor.secrets or redactor.in_messages:
        recorded = _ExactRecorder(redactor, has_frames).record(error)
    return write(recorded)


def raise_site(data: bytes) -> str:
    """Return where the first cause of a failure was raised: "file:line in function", or ""."""
    try:
        outermost = record = msgspec.json.decode(data, type=ExceptionRecord)
    except msgspec.DecodeError, RecursionError:
        return ""
    related, site = {one.number: one for one in outermost.related}, ""
    while True:
        frames = frames_in(record.traceback)
        own = [frame for frame in frames if frame.origin == "application"]
        # An application may itself be installed like a library.
        if own := own or [frame for frame in frames if frame.origin == "library"]:
            site = f"{own[-1].file}:{own[-1].line} in {own[-1].function}"
        link = record.cause or next(iter(record.group or ()), None)
        if link is None:
            return site
        record = related.pop(link.same_as, link)  # A reference itself has no frames and no links.


def _as_error(exc: BaseException) -> BaseException:
    """Return the exception to record. One that would cancel or end its receiver is wrapped."""
    if any(name_of_class(cls) == _CANCELLED for cls in type(exc).__mro__):
        error: Exception = StepCancelled(
            "the step raised CancelledError though nobody had cancelled it"
            + (f": {text_of(exc)}" if exc.args else ""),
            spontaneous=True,
        )
    elif isinstance(exc, (StopIteration, StopAsyncIteration)):
        # As in PEP 479: raised inside a coroutine, these would end it silently.
        error = RuntimeError(f"the step raised {type(exc).__name__}")
        error.__cause__ = exc
    else:
        return exc
    return error.with_traceback(exc.__traceback__)


class _ExactRecorder:
    """Records an exception and all that it refers to, in `EXACT_VERSION` of the form.

    It goes breadth first, so the outer exceptions get the room when a failure is too large.
    """

    def __init__(self, redactor: Redactor, has_frames: bool) -> None:
        self._has_frames = has_frames
        self._values = ValueWriter(redactor, self._number_of)
        self._numbers: dict[int, int] = {}
        self._queue: list[tuple[BaseException, int, int]] = []
        """Each exception, with how many references and how many causes lead to it."""
        self._depth = self._chain = 0
        self.messages: list[str] = []
        """Those of the recorded exceptions, before they were masked."""

    def record(self, error: BaseException) -> ExceptionRecord:
        """Return the form of `error`."""
        self._number_of(error)
        nodes: list[ExceptionRecord] = []
        for exc, depth, chain in self._queue:  # The queue grows during the loop.
            self._depth, self._chain = depth, chain
            nodes.append(self._node(exc))
        first, *first.related = nodes
        first.version = EXACT_VERSION
        return first

    def _number_of(self, exc: BaseException, chain: int = 0) -> int:
        """Return the number of an exception, and queue it if it is new; 0 if there is no room."""
        if id(exc) not in self._numbers:
            is_too_deep = self._depth >= _NESTING_MAX or chain >= ERROR_CHAIN_MAX
            if is_too_deep or len(self._queue) >= _EXACT_EXCEPTIONS_MAX or self._values.is_full:
                return 0
            self._queue.append((exc, self._depth + 1, chain))
            self._numbers[id(exc)] = len(self._queue)
        return self._numbers[id(exc)]

    def _reference(self, exc: BaseException, chain: int = 0) -> ExceptionRecord | None:
        number = self._number_of(exc, chain)
        return ExceptionRecord(same_as=number) if number else None

    def _node(self, exc: BaseException) -> ExceptionRecord:
        cls, values = class_of(exc), self._values
        notes, old_traceback, old_text = _notes_of(exc)
        bases, message = recorded_bases(cls), old_text or text_of(exc)
        self.messages.append(message)
        node = ExceptionRecord(
            type=name_of_class(cls),
            text=values.text(message),
            number=self._numbers[id(exc)],
            bases=_bases_of(cls) if bases is None else bases,
            suppress=exc.__suppress_context__,
            run_time_class=bases is not None or is_made_at_run_time(cls),
        )
        if len(node.bases) > 1 and WRITER.rules.rebuilds_mixed_errors:
            node.mixed_bases = not issubclass(first_builtin(cls), layout_base(cls))
            if node.mixed_bases and WRITER.rules.marks_mixed_step_failures:
                node.is_step_failed = True
        if issubclass(cls, BaseExceptionGroup):
            self._add_group(cast("BaseExceptionGroup[BaseException]", exc), node)
        if values.is_full:
            node.notes.append("The details of this error were left out: the failure is too large")
            return node
        if exc.__cause__ is not None:
            node.cause = self._reference(exc.__cause__, self._chain + 1)
        elif exc.__context__ is not None and not exc.__suppress_context__:
            node.context = self._reference(exc.__context__, self._chain + 1)
        self._add_state(exc, node)
        node.notes[:0] = [values.text(note) for note in notes if not values.is_full]
        frames = _traceback_of(exc, old_traceback) if self._has_frames else old_traceback
        node.traceback = values.text(frames)
        return node

    def _add_group(self, group: BaseExceptionGroup[BaseException], node: ExceptionRecord) -> None:
        node.args = [self._values.text(group.message)]
        node.group = [one for child in group.exceptions if (one := self._reference(child))]
        if missing := len(group.exceptions) - len(node.group):
            node.notes.append(f"{missing} more exceptions were left out")

    def _add_state(self, exc: BaseException, node: ExceptionRecord) -> None:
        values = self._values
        if converter_for(type(exc)) is not None:
            node.converted = values.converted(exc)
            if node.converted is not None:
                return
            node.notes.append("The converter of this error's class failed, and was not used")
        state = {name: item for name, item in _state_of(exc) if is_attribute_name(name)}
        state.pop(TEXT_ATTRIBUTE, None)
        if FIELDS_ATTRIBUTE in state and not WRITER.rules.stores_unmasked_fields:
            del state[FIELDS_ATTRIBUTE]  # An earlier release would replay with the masked copy.
        adjust_state(exc, state)
        is_library = is_library_class(type(exc))
        for name, item in list(state.items())[:_ITEMS_MAX]:
            # Workflow code uses the application's own attributes, so they lose only what the
            # messages do.
            values.masks_strings = is_library or name in _MESSAGE_ATTRIBUTES
            node.state[name] = values.value(item, name)
        values.masks_strings = True
        if node.group is None:
            node.args = [values.value(item) for item in exc.args[:_ITEMS_MAX]]
        if (details := validation_details(exc)) is not None:
            node.details = values.value(details)


class _Version1Recorder:
    """Records an exception for a run or a group below format level 3, as the first release did."""

    def __init__(self) -> None:
        self._numbers: dict[int, int] = {}
        self._kept: list[BaseException] = []
        self._left = _BYTES_MAX

    def record(self, exc: BaseException, depth: int) -> ExceptionRecord:
        """Return the form of `exc`; `depth` counts the exceptions that lead to it."""
        if id(exc) in self._numbers:
            return ExceptionRecord(same_as=self._numbers[id(exc)])
        number = self._numbers[id(exc)] = len(self._numbers) + 1
        self._kept.append(exc)  # An id is unique only while its object is alive.
        cls = class_of(exc)
        notes, old_traceback, old_text = _notes_of(exc)
        deeper = depth + 1 < ERROR_CHAIN_MAX and number < _EXCEPTIONS_MAX
        node = ExceptionRecord(
            type=name_of_class(cls),
            text=self._cut(old_text or text_of(exc)),
            number=number,
            bases=recorded_bases(cls) or _bases_of(cls),
            notes=[self._cut(note) for note in notes],
            traceback=_traceback_of(exc, old_traceback),
        )
        self._left -= len(node.traceback)
        it: Any = exc  # Keeps type checkers from narrowing it below.
        args: Iterable[Any] = exc.args
        children: tuple[BaseException, ...] = ()
        if isinstance(exc, BaseExceptionGroup):
            children = cast("BaseExceptionGroup[BaseException]", exc).exceptions
            args = (cast("BaseExceptionGroup[BaseException]", exc).message,)
        # The rebuilder visits the parts in this order, so a reference follows its target.
        node.args = [self._item(item, depth, deeper) for item in tuple(args)[:_ITEMS_MAX]]
        if children:
            node.group = self._group(children, depth, node) if deeper else []
        if deeper:
            if exc.__cause__ is not None:
                node.cause = self.record(exc.__cause__, depth + 1)
            elif exc.__context__ is not None and not exc.__suppress_context__:
                node.context = self.record(exc.__context__, depth + 1)
        node.suppress = exc.__suppress_context__
        node.state = {
            name: self._item(item, depth, deeper) for name, item in _state_of(it)[:_ITEMS_MAX]
        }
        return node

    def _group(
        self, children: tuple[BaseException, ...], depth: int, node: ExceptionRecord
    ) -> list[ExceptionRecord]:
        out: list[ExceptionRecord] = []
        for child in children:
            if len(self._numbers) >= _EXCEPTIONS_MAX:
                node.notes.append(f"{len(children) - len(out)} more exceptions were left out")
                break
            out.append(self.record(child, depth + 1))
        return out

    def _item(self, value: Any, depth: int, deeper: bool) -> Any:
        if isinstance(value, BaseException):
            if deeper or id(value) in self._numbers:
                return {KEY: (FAILURE_TAG, self.record(value, depth + 1))}
            return self._cut(repr_of(value))
        if type(value) is str:
            return self._cut(value)
        try:
            data = write(ANY.lower(value))
        except Exception:
            return self._cut(repr_of(value))
        if len(data) > min(self._left, ERROR_TEXT_BYTES_MAX):
            return self._cut(repr_of(value))
        self._left -= len(data)
        return msgspec.Raw(data)

    def _cut(self, text: str) -> str:
        text = cut(text, max(_SHORT, min(self._left, ERROR_TEXT_BYTES_MAX)))
        self._left -= len(text)
        return text


_OBVIOUS = (Exception, BaseException, object)


def _bases_of(cls: type) -> list[str]:
    return [name_of_class(base) for base in cls.__mro__[1:_ITEMS_MAX] if base not in _OBVIOUS]


def _state_of(exc: BaseException) -> list[tuple[str, Any]]:
    state = [
        (name, value)
        for name, value in list(exc.__dict__.items())
        if type(name) is str and name != "__notes__" and name.isprintable()
    ]
    cls = type(exc)
    for name, member in members_of(cls).items():
        try:
            value = member.__get__(exc, cls)
        except BaseException:  # an empty slot
            continue
        # A C field is None until it is set, but a slot is None only if code has set it.
        if value is not None or not is_builtin(member.__objclass__):
            state.append((name, value))
    return state


def _notes_of(exc: BaseException) -> tuple[list[str], str, str]:
    """Return the user's notes, and the traceback and message from an earlier recording."""
    notes: list[str] = []
    old_traceback = old_text = ""
    found: Any = getattr(exc, "__notes__", None)
    if not isinstance(found, list):
        return notes, "", ""
    for note in cast("list[Any]", found)[:_ITEMS_MAX]:
        text = note if type(note) is str else repr_of(note)
        if text.startswith(TRACEBACK_MARK):
            old_traceback = text.removeprefix(TRACEBACK_MARK)
        elif text.startswith(TEXT_MARK):
            old_text = text.removeprefix(TEXT_MARK)
        else:
            notes.append(text)
    return notes, old_traceback, old_text


def _traceback_of(exc: BaseException, old: str) -> str:
    try:
        # Not `extract_tb`, which scans each frame's code for column numbers that are not needed.
        frames = traceback.StackSummary.extract(
            traceback.walk_tb(exc.__traceback__), limit=-_FRAMES_MAX
        )
        # Not `format_list`: its carets differ between Python versions, and one version may record
        # a run that another replays.
        new = "".join(
            f'  File "{frame.filename}", line {frame.lineno}, in {frame.name}\n'
            + (f"    {frame.line}\n" if frame.line else "")
            for frame in frames
        )
    except BaseException as bad:
        new = f"<no traceback: {type(bad).__name__}>\n"
    if old and new:
        return cut(f"{old}{RAISED_AGAIN}{new}", TRACEBACK_BYTES_MAX)
    return cut(old or new, TRACEBACK_BYTES_MAX)
