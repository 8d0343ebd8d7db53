"""The signatures of the program's workflows and steps. Each takes one input, or none."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextvars import ContextVar
from typing import Any
lazy from inspect import Parameter

import msgspec
lazy from msgspec import Raw

from fusee.base.errors import DecodeError, PayloadMismatch
from fusee.host.messages.terms import NO_VALUE
from fusee.host.values import ABSENT, arguments_of, raw_of
from fusee.values.codec.members import read_members
from fusee.values.codec.payload import too_large
from fusee.values.codec.signature import CallSignature
lazy from fusee.host.codecs import Codecs

OWN_START: ContextVar[tuple[str, bytes, bool]] = ContextVar(
    "fusee_own_start", default=("", b"", False)
)
"""The workflow, the checked and encoded arguments, and `fits` of the present message `start`."""


class _RawSignature(CallSignature):
    """A signature whose input and result stay JSON."""

    def __init__(
        self, fn: Callable[..., Any], codecs: Codecs, *, skip_first: bool, name: str = ""
    ) -> None:
        self._codecs = codecs
        super().__init__(fn, skip_first=skip_first, name=name)
        self.result_codec = codecs.codec(self.result_codec.where)

    def _typed(self, index: int, parameter: Parameter, annotation: Any) -> Any:
        param = super()._typed(index, parameter, annotation)
        codec = self._codecs.codec(param.codec.where)
        return msgspec.structs.replace(param, codec=codec, annotated=True)


class StepSignature(_RawSignature):
    """The signature of a step of the program, or of a step that it sends to a pool."""

    def __init__(self, fn: Callable[..., Any], codecs: Codecs) -> None:
        super().__init__(fn, codecs, skip_first=False)
        # All of the program's steps share one function, whose name must not reach a user.
        self.where, self.result_codec.where = "the step", "the step's result"
        self._params[0].codec.where = "the step's input"

    def snapshot_call(
        self,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        is_retried: bool = False,
        copies: bool = True,
    ) -> tuple[bytes, tuple[Any, ...], dict[str, Any]]:
        """See `CallSignature.snapshot_call`. Nothing can change the input."""
        if not args:
            return b"", args, kwargs
        payload, value = self._params[0].codec.roundtrip(args[0])
        data = b'{"input":%b}' % (payload or b"null")
        if len(data) > self._limit:
            raise too_large(len(data), self._limit, "the step's input")
        return data, (value,), kwargs

    def copy_call(
        self, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """See `CallSignature.copy_call`. Nothing can change the input."""
        return args, kwargs


class WorkflowSignature(_RawSignature):
    """The signature of a workflow of the program."""

    check_input: Callable[[Raw], Raw] | None = None
    """Set if the workflow has a schema."""

    def __init__(self, fn: Callable[..., Any], codecs: Codecs, name: str) -> None:
        super().__init__(fn, codecs, skip_first=True, name=name)
        self._workflow = name

    def check(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bytes:
        """See `CallSignature.check`."""
        return super().check(args, kwargs) if args or kwargs else b""

    def bind_foreign(self, data: bytes) -> bytes:
        """Return a call from Python with its one argument as `input`, or else with all of them."""
        if not data or data.startswith(b'{"input":'):
            return data
        try:
            members = read_members(data)
        except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
            return data  # Decoding it says what is wrong.
        if not members or "input" in members:
            return data
        return b'{"input":%b}' % (bytes(*members.values()) if len(members) == 1 else data)

    def check_json(self, data: bytes) -> bytes:
        """See `CallSignature.check_json`. Each start from outside a workflow comes through here."""
        workflow, arguments, fits = OWN_START.get()
        is_own = workflow == self._workflow and arguments == data and len(data) <= self._limit
        if is_own and (fits or not self.check_input) and not self._codecs.value.has_tag_key(data):
            return data
        try:
            members = read_members(data) if data else {}
        except msgspec.MsgspecError:
            raise self._mismatch('give the arguments by name, as {"input": ...}') from None
        given = members.pop("input", None)
        for name in members:
            raise self._mismatch(f"there is no parameter {name!r}")
        try:
            value = NO_VALUE
            if given is not None:
                value = self._codecs.checked(self._codecs.value.decode(bytes(given)))
            if self.check_input is not None:
                value = self._codecs.checked(self.check_input(value))
            return self.check(arguments_of(value), {})
        except DecodeError as error:
            raise PayloadMismatch(f"{self.where}: {error}") from None

    def check_stored(self, data: bytes) -> None:
        """See `CallSignature.check_stored`."""
        (given,), _ = self.decode_call(data)
        if self.check_input is not None:
            self.check_input(NO_VALUE if given is ABSENT else raw_of(given))

    def _mismatch(self, text: str) -> Exception:
        return PayloadMismatch(f'{text}; {self.where} takes {{"input": VALUE}}')

    def _place(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> list[Any]:
        return [placed for placed in super()._place(args, kwargs) if placed[1] is not ABSENT]

    def _copy(self, param: Any, value: Any) -> Any:
        return value
