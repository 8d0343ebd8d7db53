"""Encode the arguments of a call as one payload, checked against the function's annotations.

    {"order": {...}, "retries": 3, "*": [...], "**": {...}}

Arguments are stored by name, so a parameter may move, and a new one takes its default when an old
call is read. A call without arguments is zero bytes. A workflow's defaults are stored with the
call, because a deploy that changes a default must not change open runs.

A step runs only after the record of its call is durable, and the workflow may change the arguments
in the meantime. So `snapshot_call` returns a copy that matches the record. The step receives only
the arguments that were passed, and a keyword stays a keyword. It may therefore have parameters of
any type, as long as no argument is passed for them.
"""

import contextlib
import copy
import functools
import inspect
import marshal
import types
import typing
from annotationlib import Format
from collections import abc
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from inspect import Parameter
from itertools import count
from operator import itemgetter
from typing import Any, get_args, get_origin

import msgspec

from fusee.base.errors import DecodeError, EncodeError, PayloadMismatch
from fusee.base.exits import pass_on_exit
from fusee.base.format_levels import INITIAL_LEVEL
from fusee.base.limits import PAYLOAD_BYTES_MAX
from fusee.base.run_rules import WRITER, call_at_level
from fusee.values.codec.caught_errors import ERROR_MARK, names_error, with_errors
from fusee.values.codec.exact import without_ordinary_values
from fusee.values.codec.members import edge_members, read_members
from fusee.values.codec.parsed_json import rewrite_wide
from fusee.values.codec.payload import (
    Codec,
    codec_for,
    encode_error,
    register_classes,
    within_limit,
)
from fusee.values.codec.plan import NOTHING, JsonSource, PlanError, TypeMismatch, class_of
from fusee.values.codec.scalars import write
from fusee.values.codec.snapshots import Snapshotter
from fusee.values.codec.tags import ANY

UNVALIDATED_RELEASE = "0.3.0"
"""The release that stored a workflow's simple arguments without running the validators of attrs."""
_VAR_POSITIONAL = "*"
_VAR_KEYWORD = "**"
_UNTYPED_POSITIONAL = "*args"
_POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
_NAMED = (Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY)
_LAYERS_MAX = 100
"""Ends the search through a proxy object that has every attribute, `__wrapped__` too."""
_AWAITABLE_NAMES = ("Future", "Task")
_value_of = itemgetter(1)
_Placed = list[tuple["_Param", Any]]
Layout = dict[str, bool]
"""How a call passes its arguments: for each key of its payload, whether by position."""

_FIRST_KEY_BYTES = 32
"""The key of a call's first argument is within this many bytes, even after some white space."""


class _Param(msgspec.Struct, frozen=True):
    name: str
    key: str
    kind: Any
    default: Any
    annotated: bool
    codec: Codec
    index: int
    """The index among the positional parameters; -1 for other parameters."""
    plain: frozenset[type]
    """The types whose values are written as they are, and need no copy."""
    refusal: str = ""
    """If set, the error for any argument but None: the annotation cannot be stored or resolved."""
    takes_errors: bool = False
    """Whether the refused annotation names an exception. From level 8 on it counts as absent."""


class _RetriedArguments(tuple[Any, ...]):
    """The positional arguments of a step that may be retried, with the payload of its call.

    The first attempt gets these arguments, and may change them. Each later one decodes the payload,
    which gives the original values because they are all simple (PV-3).
    """

    payload: bytes
    placed: _Placed
    calls: Iterator[int]
    """Counts the attempts, which may start in different threads."""


class _HiddenDefault:
    """Replaces a step's default in messages, because a `partial` may have bound a password."""

    def __repr__(self) -> str:
        return "..."


def name_of(fn: Any) -> str:
    """Return the name of a function, of a partial's function, or of a callable object's class."""
    while isinstance(fn, functools.partial):
        fn = fn.func
    name = getattr(fn, "__qualname__", None)
    return name if isinstance(name, str) else type(fn).__qualname__


class CallSignature:
    """Encodes the arguments and the result of a workflow or a step.

    `skip_first` marks a workflow, whose first parameter is its context. A call that does not fit a
    workflow raises `PayloadMismatch`. For a step it raises `TypeError`, as the call itself would,
    or its subclass `EncodeError`.
    """

    _may_supply_leading = False
    """Whether a decorator may fill in the first positional parameters."""
    has_schema = False
    """Whether the input has a schema in another language, which neither `check` nor a compiler
    applies."""

    def __init__(
        self,
        fn: Callable[..., Any],
        *,
        skip_first: bool,
        name: str = "",
        limit: int = PAYLOAD_BYTES_MAX,
    ) -> None:
        self.name = name or name_of(fn)
        self.kind = "workflow" if skip_first else "step"
        self.where = f"{self.kind} {self.name!r}"
        self._limit = limit
        self._signature = _signature_of(fn, skip_first)
        resolve = _Resolver(fn, self.where)
        self._params = tuple(
            self._param(index, parameter, resolve)
            for index, parameter in enumerate(self._signature.parameters.values())
        )
        self._returns = resolve.returns(self._signature.return_annotation)
        self.result_codec: Codec = codec_for(
            self._returns, where=f"result of {self.where}", limit=limit, is_result=True
        )
        positional = [p for p in self._params if p.kind in _POSITIONAL]
        self._positional = tuple(positional)
        self._by_name = {p.name: p for p in self._params}
        self._set_direct(keep_defaults=skip_first)
        if skip_first:
            self._register()

    def __repr__(self) -> str:
        return f"<CallSignature {self.text}>"

    @functools.cached_property
    def text(self) -> str:
        """The name and the parameters, for messages."""
        if self.kind == "workflow":
            return f"{self.name}{self._signature}"
        parameters = [
            p if p.default is Parameter.empty else p.replace(default=_HiddenDefault())
            for p in self._signature.parameters.values()
        ]
        return f"{self.name}{self._signature.replace(parameters=parameters)}"

    @property
    def parameters(self) -> list[tuple[str, Codec, Any]]:
        """For each parameter: its key in a payload, its codec, and its default."""
        return [(param.key, param.codec, param.default) for param in self._params]

    def _param(self, index: int, parameter: Parameter, resolve: _Resolver) -> _Param:
        annotation = None
        try:
            annotation = resolve(parameter.name, parameter.annotation)
            return self._typed(index, parameter, annotation)
        except EncodeError as error:
            if self.kind == "workflow":
                raise
            untyped = self._typed(index, parameter, Parameter.empty)
            return msgspec.structs.replace(
                untyped, plain=NOTHING, refusal=str(error), takes_errors=names_error(annotation)
            )

    def _typed(self, index: int, parameter: Parameter, annotation: Any) -> _Param:
        if isinstance(annotation, (typing.ParamSpecArgs, typing.ParamSpecKwargs)):
            annotation = Parameter.empty
        key = parameter.name
        stored = annotation
        any_type = Any if annotation is Parameter.empty else annotation
        if parameter.kind is Parameter.VAR_POSITIONAL:
            key, stored = _VAR_POSITIONAL, tuple[any_type, ...]  # type: ignore[valid-type]
        elif parameter.kind is Parameter.VAR_KEYWORD:
            key, stored = _VAR_KEYWORD, dict[str, any_type]  # type: ignore[valid-type]
        where = f"argument {parameter.name!r} of {self.where}"
        codec = codec_for(stored, where=where, limit=self._limit)
        annotated = codec.plan is not ANY and annotation is not Parameter.empty
        kind = parameter.kind
        place = index if kind in _POSITIONAL else -1
        return _Param(
            parameter.name, key, kind, parameter.default, annotated, codec, place, codec.plan.plain
        )

    def _set_direct(self, *, keep_defaults: bool) -> None:
        """Set how many positional arguments a call may have to skip `Signature.bind`."""
        self._keep_defaults = keep_defaults
        needed = [p for p in self._positional if p.default is Parameter.empty]
        keyword_only = [p for p in self._params if p.kind is Parameter.KEYWORD_ONLY]
        self._most = len(self._positional)
        self._least = self._most if keep_defaults else len(needed)
        if any(keep_defaults or p.default is Parameter.empty for p in keyword_only):
            self._most = -1

    def _register(self) -> None:
        for param in self._params:
            register_classes(param.codec.annotation, where=param.codec.where)
        register_classes(self._returns, where=self.result_codec.where)

    # ------------------------------------------------------------ calls

    def encode_call(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bytes:
        """Return the payload of a call."""
        return self._write(self._lower(self._place(args, kwargs)))

    def check(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bytes:
        """Return the payload of a call, after checking that it can be decoded again."""
        if not kwargs and (simple := self._simple_call(args)):
            return simple[0]
        data = self.encode_call(args, kwargs)
        try:
            self.decode_call(data)
        except DecodeError as exc:
            raise self._mismatch(str(exc)) from exc
        return data

    def unvalidated_call(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bytes | None:
        """Return the payload of a call that `UNVALIDATED_RELEASE` did not validate, or else None.

        That release validated all other calls, and a run may have caught the refusal.
        """
        if kwargs or not self._least <= len(args) <= self._most:
            return None
        lowered: dict[str, Any] = {}
        for param, value in self._place(args, kwargs):
            if type(value) in param.plain:
                lowered[param.key] = value
            elif taken := Snapshotter(param.codec.plan, skips_validators=True).take(value):
                lowered[param.key] = msgspec.Raw(taken[0])
            else:
                return None
        return self._write(lowered)

    def check_json(self, data: bytes) -> bytes:
        """Return the payload of a call whose arguments an operator has typed as a JSON object."""
        names = [param.key for param in self._params]
        try:
            given = read_members(data) if data else {}
        except msgspec.MsgspecError:
            example = ", ".join(f'"{name}": ...' for name in names)
            raise self._mismatch(f"give the arguments by name, as {{{example}}}") from None
        for name in given:
            if name not in names:
                raise self._mismatch(f"there is no parameter {name!r}")
        for param in self._params:
            is_named = param.kind not in (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)
            if is_named and param.default is Parameter.empty and param.key not in given:
                raise self._mismatch(f"the argument {param.name!r} is missing")
        wide = {
            param.key: msgspec.Raw(payload)
            for param in self._params
            if param.key in given and param.key == param.name
            if (payload := rewrite_wide(param.codec.plan, bytes(given[param.key])))
        }
        try:
            call = self.decode_call(data, undecoded=wide)
            for param in self._params:
                if param.key in given and param.key not in wide:
                    # This refuses misspelled fields, which `decode_call` ignores.
                    param.codec.decode_from(JsonSource.OPERATOR, bytes(given[param.key]))
            return self._check_others(self._place(*call), wide) if wide else self.check(*call)
        except DecodeError as exc:
            raise self._mismatch(str(exc)) from exc

    def bind_foreign(self, data: bytes) -> bytes:
        """Return the call of a workflow with the `input` of another language as its first argument.

        If it needs several, `input` is an object of them. Other calls stay as they are (FL-11).
        """
        if b'"input"' not in data[:_FIRST_KEY_BYTES] or not self._positional:
            return data
        if "input" in self._by_name:
            return data
        with contextlib.suppress(DecodeError):
            if (members := self._members(data)).keys() == {"input"}:
                if self._least > 1:
                    return write(self._members(bytes(members["input"])))
                return write({self._positional[0].key: members["input"]})
        return data

    def check_stored(self, data: bytes) -> None:
        """Raise `DecodeError` if a workflow could not begin with the payload of a call."""
        self.decode_call(data)

    def _check_others(self, placed: _Placed, written: dict[str, Any]) -> bytes:
        """Do what `check` does, for a call of which some arguments are already written."""
        others = [one for one in placed if one[0].key not in written]
        lowered = self._lower(others) | written
        data = self._write({param.key: lowered[param.key] for param, _ in placed})
        for param, _ in others:
            param.codec.decode(write(lowered[param.key]))
        return data

    def snapshot_call(
        self,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        is_retried: bool = False,
        copies: bool = True,
    ) -> tuple[bytes, tuple[Any, ...], dict[str, Any]]:
        """Return the payload of a step's call, and a copy of the arguments to run it with.

        `is_retried` says that each attempt will pass that copy through `copy_call`. Without
        `copies`, the result may have the arguments themselves (see `Snapshotter.take`).
        """
        if not kwargs and (simple := self._simple_call(args, copies)):
            if is_retried:
                placed = list(zip(self._positional, simple[1], strict=False))
                return simple[0], _for_retries(simple[1], placed, simple[0]), kwargs
            return simple[0], simple[1], kwargs
        placed = self._place(args, kwargs)
        copied: dict[str, Any] = {}
        lowered = self._lower(placed, copied)
        data, is_simple = self._write(lowered), True
        for param, value in placed:
            if param.key not in copied:
                copied[param.key] = self._decoded(param, value, lowered[param.key])
                is_simple = is_simple and type(value) in param.plain
        placed = [(param, copied[param.key]) for param, _ in placed]
        args, kwargs = _as_given(placed, kwargs)
        return data, _for_retries(args, placed, data) if is_retried and is_simple else args, kwargs

    def copy_call(
        self, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """Return the arguments for one attempt, such that others do not see its changes."""
        if type(args) is _RetriedArguments:
            return _restored(args, kwargs) if next(args.calls) else (args[:], kwargs)
        if not kwargs and (simple := self._simple_call(args)):
            return simple[1], kwargs
        placed = self._place(args, kwargs)
        return _as_given([(p, self._copy(p, value)) for p, value in placed], kwargs)

    def layout(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Layout:
        """Return how a call of a step passes its arguments."""
        return {p.key: _is_by_position(p, kwargs) for p, _ in self._place(args, kwargs)}

    def has_small_arguments(
        self, recorded: bytes, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> bool:
        """Return whether a call passes the arguments that a record has around its large ones."""
        small = edge_members(recorded, [param.key for param in self._recordable()])
        if not small:
            return True
        try:
            lowered = self._lower([one for one in self._place(args, kwargs) if one[0].key in small])
            return self._members(self._write(lowered)) == small
        except Exception:  # `snapshot_call` names the fault.
            return False

    def adapt_call(self, recorded: bytes, passed: bytes) -> bytes:
        """Return a step's recorded call, with the passed arguments that may have a new name."""
        old, new = self._members(recorded), self._members(passed)
        if old.keys() <= {param.key for param in self._recordable()}:
            return recorded
        # An argument has lost its parameter, so any new name may be its new one.
        if sorted(map(bytes, old.values())) == sorted(map(bytes, new.values())):
            return passed
        return write(new | {key: raw for key, raw in old.items() if key != _VAR_KEYWORD})

    def check_names(self, data: bytes) -> None:
        """Raise `TypeError` if a step's call has an argument that `decode_step_call` would drop."""
        known = {param.key for param in self._recordable()}
        for name in self._members(data):
            if name not in known:
                raise TypeError(f"there is no parameter {name!r}; {self.where} is {self.text}")

    def decode_step_call(
        self, data: bytes | memoryview, layout: Layout, *, is_input: bool = False
    ) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """Return the arguments of a step's recorded call. Raises `DecodeError`.

        A record does not say which arguments were keywords, so they are passed as in `layout`.
        """
        members = self._members(data)
        has_rest = _VAR_POSITIONAL in members
        args: list[Any] = []
        kwargs: dict[str, Any] = {}
        has_gap = False
        for param in self._recordable():
            needs_position = param.kind is Parameter.POSITIONAL_ONLY or (
                has_rest and param.index >= 0
            )
            if (raw := members.get(param.key)) is None:
                if param.index < 0 and param.kind is not Parameter.KEYWORD_ONLY:
                    continue
                if param.key in layout and param.default is Parameter.empty:
                    raise self._missing(param)
                precedes_rest = has_rest and param.default is not Parameter.empty
                is_supplied = not args and self._may_supply_leading
                if needs_position and (param.key in layout or (precedes_rest and not is_supplied)):
                    # The parameter is new, and the later arguments must keep their positions.
                    args.append(self._copy(param, param.default))
                else:
                    has_gap = has_gap or layout.get(param.key, False)
                continue
            # A step worker's input may come from another language, so its validators apply.
            decode = param.codec.decode if is_input else param.codec.decode_stored
            value = with_errors(decode, bytes(raw))
            precedes_untyped = param.index >= 0 and _UNTYPED_POSITIONAL in members
            if param.kind is Parameter.VAR_POSITIONAL:
                args.extend(value)
            elif param.kind is Parameter.VAR_KEYWORD:
                kwargs.update(value)
            elif needs_position or precedes_untyped or (layout.get(param.key) and not has_gap):
                args.append(value)
            else:
                kwargs[param.name] = value
        return tuple(args), kwargs

    def decode_call(
        self,
        data: bytes | memoryview,
        release: str = "",
        on_rename: Callable[[str], None] | None = None,
        is_replay: bool = False,
        undecoded: Container[str] = (),
    ) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """Return the arguments of a call that a release has recorded. Raises `DecodeError`.

        `on_rename` gets a message if a parameter takes its default, but seems to have been renamed.
        `is_replay` says that the code has received these arguments before. The arguments whose
        keys are in `undecoded` stay JSON.
        """
        members = self._members(data)
        placed: _Placed = []
        for param in self._params:
            raw = members.get(param.key)
            if param.key in undecoded:
                placed.append((param, raw))
            elif raw is not None and is_replay:
                placed.append((param, _replayed(param.codec, bytes(raw))))
            elif raw is not None:
                codec = param.codec
                decode = codec.decode_stored if release == UNVALIDATED_RELEASE else codec.decode
                placed.append((param, decode(bytes(raw))))
            elif param.kind in (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD):
                continue
            elif param.default is Parameter.empty:
                raise self._missing(param)
            else:
                if on_rename is not None and (text := self._rename_text(param, members)):
                    on_rename(text)
                # Copy the default, because all runs and replays share it.
                placed.append((param, self._copy(param, param.default)))
        if len(self._positional) == len(self._params):
            return tuple(map(_value_of, placed)), {}
        return _as_call(placed)

    # ------------------------------------------------------------ parts

    def _members(self, data: bytes | memoryview) -> dict[str, msgspec.Raw]:
        try:
            return read_members(data) if data else {}
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as exc:
            raise DecodeError(f"arguments of {self.where}: {exc}") from exc

    def _missing(self, param: _Param) -> DecodeError:
        return DecodeError(
            f"the recorded call of {self.where} has no {param.name!r}, which "
            f"{self.text} requires; give the parameter a default"
        )

    def _rename_text(self, param: _Param, members: Mapping[str, msgspec.Raw]) -> str:
        """Describe a recorded argument that has lost its parameter and fits this one, if any."""
        for key in sorted(members.keys() - {known.key for known in self._params}):
            with contextlib.suppress(DecodeError):
                if param.codec.decode(bytes(members[key])) != param.default:
                    return (
                        f"the recorded call of {self.where} has {key!r}, which {self.text} lacks,"
                        f" and {param.name!r} gets its default in place of that value; keep the"
                        f" parameter {key!r} until such runs have ended, or add a new version"
                    )
        return ""

    def _recordable(self) -> tuple[_Param, ...]:
        """Return the parameters that a record may name, in the order of a call."""
        return self._params

    def _simple_call(
        self, args: Sequence[Any], copies: bool = True
    ) -> tuple[bytes, tuple[Any, ...]] | None:
        """Return the payload and the copy of positional arguments, if all fit and are simple."""
        if not self._least <= len(args) <= self._most:
            return None
        lowered: dict[str, Any] = {}
        copied: tuple[Any, ...] = ()
        for value in args:
            param = self._positional[len(copied)]
            if type(value) in param.plain:
                lowered[param.key] = value
                copied += (value,)
            elif taken := _snapshot(param, value, copies):
                lowered[param.key] = msgspec.Raw(taken[0])
                copied += (taken[1],)
            else:
                return None
        try:
            data = write(lowered) if args else b""
        except Exception:  # The general path names the fault.
            return None
        return (data, copied) if len(data) <= self._limit else None

    def _place(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> _Placed:
        if not kwargs and self._least <= len(args) <= self._most:
            return list(zip(self._positional, args))  # noqa: B905 - defaults may be left out
        try:
            bound = self._signature.bind(*args, **kwargs)
        except TypeError as exc:
            error = PayloadMismatch if self.kind == "workflow" else TypeError
            raise error(f"{exc}; {self.where} is {self.text}") from None
        placed: _Placed = [(self._by_name[name], v) for name, v in bound.arguments.items()]
        if self._keep_defaults:
            placed += [
                (p, p.default) for p in self._params if self._stores_default(p, bound.arguments)
            ]
            order = {id(p): index for index, p in enumerate(self._params)}
            placed.sort(key=lambda item: order[id(item[0])])
        return placed

    def _stores_default(self, param: _Param, given: Mapping[str, Any]) -> bool:
        if param.name in given or param.default is Parameter.empty:
            return False
        try:
            without_ordinary_values(param.codec.encode, param.default)
        except Exception:
            return False  # It is not stored, so the run uses the default in the code.
        return True

    def _lower(self, placed: _Placed, copies: dict[str, Any] | None = None) -> dict[str, Any]:
        """Return the lowered arguments by key. Add the copies of the simple ones to `copies`."""
        lowered: dict[str, Any] = {}
        for param, value in placed:
            if (
                param.refusal
                and value is not None
                and not (param.takes_errors and self._stores_errors())
            ):
                raise EncodeError(param.refusal)
            try:
                if type(value) in param.plain:
                    lowered[param.key] = param.codec.plan.lower(value)
                    continue
                if (taken := _snapshot(param, value)) is None:
                    lowered[param.key] = self._lower_one(param, value)
                    continue
                lowered[param.key] = msgspec.Raw(taken[0])
                if copies is not None:
                    copies[param.key] = taken[1]
            except TypeMismatch as error:
                raise self._mismatch(f"{param.codec.where}: {error}") from error
            except PlanError as error:
                raise EncodeError(f"{param.codec.where}: {error}") from error
            except BaseException as exc:
                pass_on_exit(exc)
                raise encode_error(exc, param.codec.where) from exc
        return lowered

    def _stores_errors(self) -> bool:
        return self.kind == "step" and WRITER.rules.stores_error_arguments

    def _lower_one(self, param: _Param, value: Any) -> Any:
        """Lower an argument. One that holds an exception is returned as its `Raw` JSON."""
        try:
            return param.codec.plan.lower(value)
        except PlanError:
            if not self._stores_errors():
                raise
        return msgspec.Raw(write(with_errors(param.codec.plan.lower, value)))

    def _write(self, lowered: dict[str, Any]) -> bytes:
        if not lowered:
            return b""
        try:
            data = write(lowered)
        except BaseException as exc:
            pass_on_exit(exc)
            raise encode_error(exc, f"arguments of {self.where}") from exc
        if len(data) > self._limit:
            return within_limit(data, self._limit, f"arguments of {self.where}")
        return data

    def _copy(self, param: _Param, value: Any) -> Any:
        try:
            if taken := _snapshot(param, value):
                return taken[1]
            return self._decoded(param, value, self._lower_one(param, value))
        except BaseException as raised:
            pass_on_exit(raised)
            return value  # A default that cannot be stored, and may be compared by identity.

    def _decoded(self, param: _Param, value: Any, lowered: Any) -> Any:
        if type(value) in param.codec.plan.plain:
            return value
        if type(lowered) is msgspec.Raw and ERROR_MARK in (data := bytes(lowered)):
            # `deepcopy` would call an exception's constructor, and drop its cause.
            return with_errors(param.codec.decode_stored, data)
        if not param.annotated:
            try:
                return copy.deepcopy(value)
            except BaseException as raised:  # It cannot be copied, so decode it from the record.
                pass_on_exit(raised)
                return param.codec.decode(write(lowered))
        try:
            return param.codec.decode_stored(write(lowered))
        except DecodeError as exc:
            raise self._mismatch(str(exc)) from exc

    def _mismatch(self, text: str) -> Exception:
        if self.kind == "workflow":
            return PayloadMismatch(f"{text}; it is {self.text}")
        return EncodeError(f"{text}; it is {self.text}")


class DecoratedSignature(CallSignature):
    """The signature of a step behind a decorator that uses `functools.wraps`.

    Python reports the parameters of the wrapped function, but the decorator may supply some of them
    or consume arguments of its own. A call that does not fit those parameters as it stands is
    matched to a part of them. The match decides only under which names and types the arguments are
    recorded: the decorator always gets the call as it was made.
    """

    _may_supply_leading = True

    def __init__(self, fn: Callable[..., Any], wrappers: Sequence[Any]) -> None:
        super().__init__(fn, skip_first=False)
        self._outer = _signature_of(fn, skip_first=False, follow_wrapped=False)
        known = {*self._by_name, "self", "cls"}
        codes = [w.__code__ for w in wrappers if isinstance(w, types.FunctionType)]
        self._renames = any(set(code.co_varnames[: code.co_argcount]) - known for code in codes)
        """Whether a wrapper has positional parameters of its own, whose types may be others."""
        self._wrapper_names = {
            name
            for code in codes
            for name in code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
        }
        """The parameters that a wrapper names. `functools.wraps` has replaced their annotations."""
        self._any_args = self._untyped(
            Parameter("args", Parameter.VAR_POSITIONAL), _UNTYPED_POSITIONAL
        )
        self._any_kwargs = self._untyped(Parameter("kwargs", Parameter.VAR_KEYWORD), "**kwargs")
        self._by_key = {p.key: p for p in self._params}

    def _untyped(self, parameter: Parameter, key: str) -> _Param:
        return msgspec.structs.replace(self._typed(-1, parameter, Parameter.empty), key=key)

    def _recordable(self) -> tuple[_Param, ...]:
        return (*self._params, self._any_args, self._any_kwargs)

    def _place(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> _Placed:
        errors: list[EncodeError] = []
        for placed in self._matches(args, kwargs):
            try:
                self._lower(placed)
            except EncodeError as error:
                errors.append(error)
            else:
                return placed
        raise errors[0]

    def _matches(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Iterator[_Placed]:
        """Yield the ways to match a call to parameters, the most likely first; at least one."""
        with contextlib.suppress(TypeError):
            yield super()._place(args, kwargs)
        try:
            self._outer.bind(*args, **kwargs)
        except TypeError as exc:
            raise TypeError(f"{exc}; {self.where} is {self.text}, behind a decorator") from None
        skips = range(len(self._positional) + 1)
        shifted = [p for skip in skips if (p := self._shifted(skip, args, kwargs)) is not None]
        shifted.sort(key=self._rank)
        yield from shifted
        # A wrong type is the caller's mistake, unless the decorator seems to convert the argument.
        if not shifted or self._renames or any(p.refusal for m in shifted for p, _ in m):
            untyped: _Placed = [(self._any_args, tuple(args)), (self._any_kwargs, dict(kwargs))]
            yield [(param, values) for param, values in untyped if values]
        if WRITER.rules.stores_converted_arguments:
            yield from (self._with_converted(match, args, kwargs) for match in shifted)

    def _with_converted(
        self, match: _Placed, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> _Placed:
        """Return a match in which the arguments that a wrapper seems to convert have no type."""
        placed: _Placed = []
        rest: tuple[Any, ...] = ()
        keywords: dict[str, Any] = {}
        for index, (param, value) in enumerate(match):
            if param is self._any_kwargs:
                keywords |= value
            elif param.kind is Parameter.VAR_POSITIONAL or _is_by_position(param, kwargs):
                if not rest and self._is_converted(param, value):
                    rest = tuple(args[index:])  # The later ones must keep their positions.
                if not rest:
                    placed.append((param, value))
            elif self._is_converted(param, value) or (rest and param.index >= 0):
                keywords[param.name] = value
            else:
                placed.append((param, value))
        untyped: _Placed = [(self._any_args, rest), (self._any_kwargs, keywords)]
        return placed + [(param, values) for param, values in untyped if values]

    def _is_converted(self, param: _Param, value: Any) -> bool:
        """Return whether a wrapper names a parameter, and the function's annotation refuses it."""
        if param.name not in self._wrapper_names:
            return False
        try:
            self._lower([(param, value)])
        except EncodeError:
            return True
        return False

    def _shifted(self, skip: int, args: Sequence[Any], kwargs: Mapping[str, Any]) -> _Placed | None:
        """Match a call as if a decorator supplied its first `skip` arguments, or return None."""
        placed: _Placed = list(zip(self._positional[skip:], args, strict=False))
        if any(param.name in kwargs for param, _ in placed):
            return None
        if rest := tuple(args[len(placed) :]):
            if _VAR_POSITIONAL not in self._by_key:
                return None
            placed.append((self._by_key[_VAR_POSITIONAL], rest))
        others: dict[str, Any] = {}
        for name, value in kwargs.items():
            param = self._by_name.get(name)
            if param is not None and param.kind in _NAMED:
                placed.append((param, value))
            else:
                others[name] = value
        if others:
            placed.append((self._by_key.get(_VAR_KEYWORD, self._any_kwargs), others))
        return placed

    def _rank(self, placed: _Placed) -> tuple[int, int]:
        """Prefer the match that uses most annotations, then the one that omits fewest arguments."""
        last = max((param.index for param, _ in placed), default=-1)
        omitted = sum(p.default is Parameter.empty for p in self._positional[last + 1 :])
        return -sum(param.annotated for param, _ in placed), omitted


class BasicSignature(CallSignature):
    """The signature of a step in a run that started below format level 3.

    It refuses what those levels refuse, because the run may have caught the error: any annotation
    that cannot be stored, and a call that does not fit the function behind a decorator.
    """

    def __init__(self, fn: Callable[..., Any]) -> None:
        super().__init__(fn, skip_first=False)
        for param in self._params:
            if param.refusal:
                raise EncodeError(param.refusal)
            param.codec.check_basic()
        self.result_codec.check_basic()

    def copy_call(
        self, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """Return a copy of the arguments. The executor calls this outside the run's turns."""
        return call_at_level(INITIAL_LEVEL, super().copy_call, args, kwargs)


def step_signature(fn: Callable[..., Any]) -> CallSignature:
    """Return the signature of a step function."""
    wrappers = [layer for layer in layers_of(fn) if hasattr(layer, "__wrapped__")]
    return DecoratedSignature(fn, wrappers) if wrappers else CallSignature(fn, skip_first=False)


def layers_of(fn: Any) -> list[Any]:
    """Return a callable and everything that it is known to call, down to the innermost function."""
    layers: list[Any] = []
    while fn is not None and len(layers) < _LAYERS_MAX:
        layers.append(fn)
        if isinstance(fn, functools.partial):
            fn = fn.func
        elif isinstance(fn, types.MethodType):
            fn = fn.__func__
        elif hasattr(fn, "__wrapped__"):
            fn = fn.__wrapped__
        else:
            call = None if isinstance(fn, type) else class_of(fn).__call__
            fn = call if isinstance(call, types.FunctionType) else None
    return layers


def _for_retries(args: tuple[Any, ...], placed: _Placed, payload: bytes) -> tuple[Any, ...]:
    """Return simple arguments with their payload, unless decoding it could give other values."""
    for param, value in placed:
        if not param.annotated and type(value) not in param.plain:
            return args  # A part that occurs twice must stay one object.
    retried = _RetriedArguments(args)
    retried.payload, retried.placed, retried.calls = payload, placed, count()
    return retried


def _restored(
    args: _RetriedArguments, kwargs: dict[str, Any]
) -> tuple[tuple[Any, ...], dict[str, Any]]:
    members = read_members(args.payload or b"{}")
    placed = [
        (p, value if type(value) in p.plain else p.codec.decode_stored(bytes(members[p.key])))
        for p, value in args.placed
    ]
    return _as_given(placed, kwargs)


def _snapshot(param: _Param, value: Any, copies: bool = True) -> tuple[bytes, Any] | None:
    """Return the JSON and the copy of a simple argument, and None for any other."""
    taken = None if param.refusal else param.codec.snapshot(value, copies)
    if taken is None or param.annotated or not copies:
        return taken
    # Without annotation, a part that occurs twice stays one object, as with `deepcopy`.
    return taken[0], marshal.loads(marshal.dumps(value))


def _is_by_position(param: _Param, kwargs: Mapping[str, Any]) -> bool:
    return param.kind is Parameter.POSITIONAL_ONLY or (
        param.index >= 0 and param.name not in kwargs
    )


def _as_given(placed: _Placed, given: Mapping[str, Any]) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Return a call with the same keywords as `given`, in the same order."""
    args: list[Any] = []
    kwargs = dict(given)
    for param, value in placed:
        if param.kind is Parameter.VAR_POSITIONAL:
            args.extend(value)
        elif param.kind is Parameter.VAR_KEYWORD:
            kwargs.update(value)
        elif not given or _is_by_position(param, given):
            args.append(value)
        else:
            kwargs[param.name] = value
    return tuple(args), kwargs


def _replayed(codec: Codec, data: bytes) -> Any:
    try:
        return codec.review(codec.decode(data), data)
    except DecodeError:
        return codec.decode_stored(data)


def _as_call(placed: Iterable[tuple[_Param, Any]]) -> tuple[tuple[Any, ...], dict[str, Any]]:
    args: list[Any] = []
    kwargs: dict[str, Any] = {}
    for param, value in placed:
        if param.kind is Parameter.VAR_POSITIONAL:
            args.extend(value)
        elif param.kind is Parameter.VAR_KEYWORD:
            kwargs.update(value)
        elif param.index == len(args):
            args.append(value)
        else:  # keyword-only, or after one that was left to its default
            kwargs[param.name] = value
    return tuple(args), kwargs


# ---------------------------------------------------------------- annotations


def signature_of(fn: Callable[..., Any], *, follow_wrapped: bool = True) -> inspect.Signature:
    """Return `inspect.signature(fn)`, leaving annotations with undefined names unresolved.

    Python evaluates annotations when they are first read. They may name a class that is defined
    further down, or one that is imported only for type checkers.
    """
    return inspect.signature(fn, follow_wrapped=follow_wrapped, annotation_format=Format.FORWARDREF)


def _signature_of(fn: Any, skip_first: bool, *, follow_wrapped: bool = True) -> inspect.Signature:
    try:
        signature = signature_of(fn, follow_wrapped=follow_wrapped)
    except ValueError, TypeError:  # Some builtins and proxies have no signature.
        signature = inspect.signature(lambda *args, **kwargs: None)
    parameters = list(signature.parameters.values())
    if skip_first and parameters and parameters[0].kind in _POSITIONAL:
        return signature.replace(parameters=parameters[1:])
    return signature


class _Resolver:
    """Resolves the annotations of a callable one by one, so that an error can name the bad one."""

    def __init__(self, fn: Any, where: str) -> None:
        self._where = where
        inner: Any = layers_of(fn)[-1]
        self._class = inner if isinstance(inner, type) else None
        self._is_class = inner is fn
        if self._class is not None:
            inner = inspect.unwrap(inner.__init__)
        self._globals: dict[str, Any] = getattr(inner, "__globals__", {})
        self._locals = {p.__name__: p for p in getattr(inner, "__type_params__", ())}

    def __call__(self, name: str, annotation: Any) -> Any:
        return self._resolve(f"parameter {name!r}", annotation)

    def returns(self, annotation: Any) -> Any:
        """Return the result's type. For an awaitable, that is the type that `await` gives."""
        # Behind a partial or a decorator, a class reports the `-> None` of its constructor.
        if self._class is not None and (self._is_class or annotation in (None, "None")):
            return self._class
        resolved = self._resolve("the result", annotation)
        origin, args = get_origin(resolved), get_args(resolved)
        if origin is abc.Coroutine:
            return args[2]
        named = isinstance(origin, type) and origin.__name__ in _AWAITABLE_NAMES
        return args[0] if origin is abc.Awaitable or named else resolved

    def _resolve(self, what: str, annotation: Any) -> Any:
        if annotation is Parameter.empty or annotation is None:
            return annotation
        holder = types.SimpleNamespace(__annotations__={"it": annotation})
        try:
            return typing.get_type_hints(holder, self._globals, self._locals, include_extras=True)[
                "it"
            ]
        except Exception as exc:
            written = getattr(annotation, "__forward_arg__", annotation)
            raise EncodeError(
                f"{self._where}: the annotation {written!r} of {what} cannot be resolved: "
                f"{exc}; define the name at the top level, or import the name at run time, "
                "not only for type checkers"
            ) from exc
