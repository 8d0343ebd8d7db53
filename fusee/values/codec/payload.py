"""Codecs, which convert values to payload bytes and back, and refuse a value that would change.

A payload is JSON, so that any tool can show it. `None` is stored as zero bytes. Workflow code
always receives what a replay would decode, never the original object, so `roundtrip` returns both
the payload and the decoded copy. Immutable scalars and simple values (see `snapshots`) skip the
decoding. docs/internals/payloads.md lists the rules for every type.

The `where` argument names the value in errors, for example "result of step 'fetch'".
"""

from collections.abc import Callable
from contextlib import suppress
from functools import cache, lru_cache, partial
from typing import Any

import msgspec

from fusee.base.errors import DecodeError, EncodeError, PayloadTooLarge
from fusee.base.exits import pass_on_exit
from fusee.base.limits import PAYLOAD_BYTES_MAX
from fusee.base.run_rules import WRITER
from fusee.values.codec import schema, varying_defaults
from fusee.values.codec.containers import DictPlan, TuplePlan
from fusee.values.codec.converters import Converter, add_converter
from fusee.values.codec.equivalents import is_converting
from fusee.values.codec.exact import (
    EXACT_MARK,
    MARK,
    WHOLE_MARK,
    may_have_tag,
    plain_payload,
    without_layouts,
    without_whole_marks,
)
from fusee.values.codec.hints import label as label_of
from fusee.values.codec.losses import clear_loss_caches
from fusee.values.codec.objects import ObjectPlan, failed_hooks
from fusee.values.codec.oversize import EXCESS, LEAVES, field_names, is_oversized
from fusee.values.codec.plan import JsonSource, Plan, PlanError, json_source, reachable
from fusee.values.codec.pydantic_models import PydanticPlan
from fusee.values.codec.scalars import SCALAR_PLANS, Choice, EnumScalar, may_have_non_finite, write
from fusee.values.codec.snapshots import Snapshotter
from fusee.values.codec.tags import ANY
from fusee.values.failure.recorded import repr_of, text_of
lazy from fusee.values.codec.changed_types import Adaptation

type _Snapshot = Callable[[Any], tuple[bytes, Any] | None]
type _Lower = Callable[[Any], Any]
type _Read = Callable[[bytes | memoryview], Any]

_OBJECT_MARK = b'{"$fusee":["object",'
_read_plain = msgspec.json.Decoder().decode


class Codec:
    """Encodes and decodes the values of one annotation. Use `codec_for` to get one.

    `encode(value)` returns the payload, and raises `EncodeError` or `PayloadTooLarge`.
    `decode(data)` returns the value, and raises `DecodeError`. `roundtrip(value)` returns the
    payload and its decoded value, and raises the errors of `encode`. `snapshot(value)` returns
    the JSON and the copy of a simple value, and None for any other (see `Snapshotter.take`).

    `decode_stored(data)` is `decode` for a payload that Fusee has written from an instance. The
    validators of attrs do not refuse it, because they check only input. If it no longer fits, it
    is adapted to the annotation (see `changed_types`).
    """

    __slots__ = (
        "_is_basic",
        "annotation",
        "decode",
        "decode_stored",
        "encode",
        "has_classes",
        "label",
        "plan",
        "roundtrip",
        "snapshot",
        "where",
    )

    def __init__(
        self, annotation: Any, plan: Plan, where: str, limit: int, *, is_result: bool = False
    ) -> None:
        lower = partial(_lower_result, plan) if is_result else plan.lower
        self._is_basic = False
        self.has_classes = any(map(_has_fields, reachable(plan)))
        self.annotation = annotation
        self.label = label_of(annotation)
        self.plan = plan
        self.where = where
        self.snapshot = Snapshotter(plan).take
        self.encode = _encoder(plan, lower, self.snapshot, where, limit, is_result)
        read, read_tagged = _readers(annotation, plan)
        self.decode = _decoder(read, read_tagged, plan, self.label, where)
        if _has_only_validators(plan):
            read, read_tagged = _or_else(read, self._lift), _or_else(read_tagged, self._lift)
        self.decode_stored = _decoder(read, read_tagged, plan, self.label, where, self._adapted)
        self.roundtrip = _roundtripper(
            read, read_tagged, plan, lower, self.snapshot, where, limit, is_result
        )

    def check_basic(self) -> None:
        """Raise `EncodeError` if format levels 1 and 2 refuse the annotation.

        A run of those levels may have caught that error, and must get it again on replay.
        """
        if not self._is_basic:
            try:
                schema.check_basic(self.annotation)
            except PlanError as error:
                raise EncodeError(f"{self.where}: {error}") from error
            self._is_basic = True

    def decode_from(self, source: JsonSource, data: bytes) -> Any:
        """Return the value of a payload, with the checks that apply to its source."""
        token = json_source.set(source)
        try:
            adapt = self._adapted if source is JsonSource.DELIVERED_SIGNAL else None
            return _decoder(self._lift, self._lift, self.plan, self.label, self.where, adapt)(data)
        finally:
            json_source.reset(token)

    @property
    def is_none(self) -> bool:
        """Whether the annotation allows only None."""
        return self.annotation is None or self.annotation is type(None)

    @property
    def is_unchecked(self) -> bool:
        """Whether a decoded value, or a part of it, may have any class."""
        return ANY in reachable(self.plan)

    def review(self, value: Any, data: bytes, *, is_own: bool = False) -> Any:
        """Return the value that a replay has decoded, and warn if it may differ from the original.

        `is_own` says that the payload was written under this annotation, as a local step's result
        is. Only then is the value corrected: the first reader of another sender's JSON may have
        dropped the same field, and a replay must agree with it.
        """
        if not self.has_classes or value is None:
            return value
        if (taken := self.snapshot(value, False)) is not None and taken[0] == data:
            return value
        varying_defaults.check_defaults(value, data, self.where)
        if (found := self._compare(data)) is None:
            return value
        self._warn("ambiguous-value", found.ambiguities)
        if not (found.moves or found.losses):
            return value
        with suppress(EncodeError):
            if self.encode(value) == data:  # The class writes this JSON itself.
                return value
        self._warn("likely-rename", found.losses)
        if is_own and found.payload is not None:
            return self.decode_stored(found.payload)
        self._warn("likely-rename", found.moves)
        return value

    def _compare(self, data: bytes | memoryview) -> Adaptation | None:
        try:
            return Adaptation(self.annotation, data)
        except Exception:  # The payload is damaged or too deep, or a class cannot be inspected.
            return None

    def _adapted(self, data: bytes | memoryview) -> bytes | None:
        """Return a payload that has failed to decode in today's form, unless that loses a value."""
        found = self._compare(data)
        return None if found is None or found.losses else found.payload

    def _warn(self, code: str, texts: list[str]) -> None:
        for text in texts:
            varying_defaults.diagnose(code, f"{self.where}: {text}")

    def _lift(self, data: bytes | memoryview) -> Any:
        return self.plan.lift(_read_plain(data))

    def __repr__(self) -> str:
        return f"<Codec of {self.label} for {self.where}>"


def codec_for(
    annotation: Any, *, where: str, limit: int = PAYLOAD_BYTES_MAX, is_result: bool = False
) -> Codec:
    """Return the codec of an annotation. A missing annotation is the same as `Any`.

    Raises `EncodeError` if the annotation's values cannot be stored, or if a stored value could be
    read in two ways. With `is_result`, the codec converts a value of another type (PV-5).
    """
    try:
        return _cached_codec(annotation, where, limit, is_result)
    except TypeError as exc:
        if isinstance(exc, EncodeError):
            raise
        return _make_codec(annotation, where, limit, is_result)  # unhashable metadata in Annotated


def _make_codec(annotation: Any, where: str, limit: int, is_result: bool) -> Codec:
    try:
        plan = schema.plan_of(annotation)
    except PlanError as error:
        raise EncodeError(f"{where}: {error}") from error
    except RecursionError as exc:
        raise EncodeError(
            f"{where}: the annotation refers to itself through a type alias; use a class, or Any"
        ) from exc
    return Codec(annotation, plan, where, limit, is_result=is_result)


_cached_codec = lru_cache(maxsize=4096)(_make_codec)
LOCAL_SIGNATURES: dict[object, Any] = {}
"""The signatures of local step functions. They hold codecs, so they are cleared with those."""


def clear_codec_cache() -> None:
    """Clear the caches of codecs and plans, which keep their classes alive.

    The simulator calls this because it imports the same modules again and again.
    """
    _cached_codec.cache_clear()
    LOCAL_SIGNATURES.clear()
    schema.clear_plan_cache()
    varying_defaults.fields_of.cache_clear()
    field_names.cache_clear()
    clear_loss_caches()


def register_classes(annotation: Any, *, where: str) -> None:
    """Allow the classes that an annotation mentions in values without annotation.

    Call this only for annotations that are known before any run executes. A class that became known
    when some step was first called would be unknown to a replay.
    """
    try:
        schema.register(annotation)
    except PlanError as error:
        raise EncodeError(f"{where}: {error}") from error


def register_type[T](
    cls: type[T],
    *,
    encode: Callable[[T], Any],
    decode: Callable[[Any], T],
    stored_as: Any = Any,
) -> None:
    """Tell Fusee how to store instances of a class.

        fusee.register_type(Fraction, encode=str, decode=Fraction, stored_as=str)

    The class then works in annotations, in values without annotation and in the attributes of
    exceptions. Register it when its module is imported, before any workflow that uses it is
    defined, and in every process that reads the values. Subclasses are not covered.

    Args:
        cls: The class. A second call for the same class replaces the first.
        encode: Returns a storable value for an instance.
        decode: Returns an instance for such a value. It also runs on every replay, so it must be
            deterministic, and it must keep reading what older versions of `encode` returned.
        stored_as: The type that `encode` returns, as an annotation.

    Raises:
        TypeError: If `cls` is not a class or is a built-in type that Fusee stores itself, or if
            `encode` or `decode` is not callable.
        EncodeError: If values of `stored_as` cannot be stored.
    """
    given: Any = cls
    if not isinstance(given, type) or not callable(encode) or not callable(decode):
        raise TypeError("register_type takes a class, and functions for `encode` and `decode`")
    if cls in SCALAR_PLANS or cls in (object, list, tuple, dict, set, frozenset):
        raise TypeError(f"Fusee stores {cls.__name__} itself; register a subclass or a wrapper")
    where = f"stored_as of {cls.__qualname__}"
    add_converter(Converter(cls, encode, decode, codec_for(stored_as, where=where).plan))
    clear_codec_cache()
    register_classes(cls, where=where)


# ---------------------------------------------------------------- encoding and decoding


def _lower_result(plan: Plan, value: Any) -> Any:
    try:
        return plan.lower(value)
    except PlanError:
        if (
            not WRITER.rules.stores_exact_values
        ):  # Such a level would lose details without a refusal.
            raise
    token = is_converting.set(True)
    try:
        return plan.lower(value)
    finally:
        is_converting.reset(token)


def _encoder(
    plan: Plan, lower: _Lower, snapshot: _Snapshot, where: str, limit: int, is_result: bool
) -> Callable[[Any], bytes]:
    plain = plan.plain

    def encode(value: Any) -> bytes:
        """Return the payload of `value`."""
        if is_result and type(value) not in LEAVES and is_oversized(plan, limit, value):
            raise too_large(EXCESS * limit, limit, where, is_exact=False)
        try:
            if type(value) not in plain:
                taken = snapshot(value) if value is not None else None
                value = lower(value) if taken is None else msgspec.Raw(taken[0])
            if value is None:
                return b""
            data = write(value)
        except BaseException as exc:
            pass_on_exit(exc)
            raise encode_error(exc, where) from exc
        if len(data) > limit:
            data = within_limit(data, limit, where)
        return data

    return encode


def _readers(annotation: Any, plan: Plan) -> tuple[_Read, _Read]:
    """Return the readers of payloads without and with tags, which msgspec does not understand."""
    decoder = schema.decoder_of(annotation, plan)
    nodes = reachable(plan)
    is_constrained = any(node.constrained for node in nodes)
    is_open, is_hooked = any(node.open for node in nodes), any(node.hooked for node in nodes)

    def lift(data: bytes | memoryview) -> Any:
        return plan.lift(_read_plain(data))

    native: _Read = lift if decoder is None else decoder.decode

    def check_and_lift(data: bytes | memoryview) -> Any:
        native(data)  # Only msgspec checks constraints.
        return lift(data)

    read = check_and_lift if is_hooked and decoder is not None else native

    lax_decoder = cache(lambda: schema.decoder_of(annotation, plan, is_strict=False))

    def read_tagged(view: bytes | memoryview) -> Any:
        data = bytes(view)
        if isinstance(plan, PydanticPlan) and not is_constrained and data.startswith(EXACT_MARK):
            try:
                return plan.read_exact(data)
            except Exception:  # The general path tries other readers, or names the fault.
                pass
        if not is_open and _is_untyped_object(data) and WRITER.rules.stores_exact_values:
            # An object was written without annotation, as for a signal that is sent by its name.
            # A class would take the tag for an unknown field, and give every field its default.
            with suppress(PlanError):
                data = write(plan.lower(ANY.lift(_read_plain(data))))
        has_details = EXACT_MARK in data
        if has_details and not is_constrained:
            return lift(data)
        if may_have_non_finite(data) and MARK not in (plain := plain_payload(data)):
            # Only a lax decoder reads those texts. It checks constraints, and `lift` the types.
            if lax := lax_decoder():
                lax.decode(plain)
            return lift(data)
        if not has_details:
            return lift(data) if is_open and MARK in data else read(data)
        if MARK not in (plain := plain_payload(data)):
            read(plain)
        return lift(data)

    def check_marked(view: bytes | memoryview) -> Any:
        # msgspec must check the payload as if it had no marks, but it cannot do without a hook.
        data = bytes(view)
        if WHOLE_MARK not in data:
            return read_tagged(data)
        try:
            plain = without_whole_marks(data)
            return read_tagged(plain) if may_have_tag(plain) else read(plain)
        except Exception:
            failed: list[str] = []
            token = failed_hooks.set(failed)
            try:
                value = lift(data)
            finally:
                failed_hooks.reset(token)
            if not failed:
                raise
            return value

    return read, check_marked if is_constrained or _has_only_validators(plan) else read_tagged


def _is_untyped_object(data: bytes) -> bool:
    """Return whether a payload has an object's tag outside the details of its models."""
    return _OBJECT_MARK in data and _OBJECT_MARK in plain_payload(data)


def _has_fields(plan: Plan) -> bool:
    """Return whether plain JSON for this plan may lack a part of the value, or of its meaning."""
    is_named_tuple = isinstance(plan, TuplePlan) and plan.base is not tuple
    has_names = isinstance(plan, (EnumScalar, Choice)) and plan.is_numbered
    return is_named_tuple or has_names or isinstance(plan, (ObjectPlan, PydanticPlan))


def _has_only_validators(plan: Plan) -> bool:
    """Return whether msgspec checks more than `lift` does, and only what a live value has skipped.

    That is the validators of attrs, and the constraints of a dict's text keys.
    """
    nodes = reachable(plan)
    has_validators = any(
        (isinstance(node, ObjectPlan) and node.has_validators)
        or (isinstance(node, DictPlan) and node.key_type is None and not node.takes_any_text)
        for node in nodes
    )
    return has_validators and not any(node.constrained for node in nodes)


def _or_else(read: _Read, lift: _Read) -> _Read:
    def read_or_lift(data: bytes | memoryview) -> Any:
        try:
            return read(data)
        except Exception:
            if not WRITER.rules.stores_exact_values:  # An older run may have caught the refusal.
                raise
            return lift(data)

    return read_or_lift


def _decoder(
    read: _Read, read_tagged: _Read, plan: Plan, label: str, where: str, adapt: _Read | None = None
) -> _Read:
    def decode(data: bytes | memoryview) -> Any:
        """Return the value of a payload."""
        try:
            has_tag = may_have_tag(data if type(data) is bytes else bytes(data))
            return read_tagged(data) if has_tag else read(data or b"null")
        except BaseException as exc:
            pass_on_exit(exc)
            if isinstance(exc, msgspec.ValidationError) and may_have_non_finite(bytes(data)):
                with suppress(PlanError, msgspec.ValidationError):
                    return read_tagged(data)
            if adapt is not None and (adapted := adapt(data)) is not None:
                with suppress(DecodeError):
                    return _decoder(read, read_tagged, plan, label, where)(adapted)
            raise _decode_error(exc, data, plan, label, where) from exc

    return decode


def _roundtripper(
    read: _Read,
    read_tagged: _Read,
    plan: Plan,
    lower: _Lower,
    snapshot: _Snapshot,
    where: str,
    limit: int,
    is_result: bool,
) -> Callable[[Any], tuple[bytes, Any]]:
    plain = plan.plain

    def roundtrip(value: Any) -> tuple[bytes, Any]:
        """Return the payload of `value` and what it decodes to."""
        if is_result and type(value) not in LEAVES and is_oversized(plan, limit, value):
            raise too_large(EXCESS * limit, limit, where, is_exact=False)
        has_copy = type(value) in plain
        try:
            if has_copy or value is None or (taken := snapshot(value)) is None:
                lowered = value if has_copy else lower(value)
                data = b"" if lowered is None else write(lowered)
            else:
                (data, value), has_copy = taken, True
        except BaseException as exc:
            pass_on_exit(exc)
            raise encode_error(exc, where) from exc
        if len(data) > limit:
            data = within_limit(data, limit, where)
        if has_copy:
            return data, value
        try:
            if not may_have_tag(data):
                return data, read(data or b"null")
            new = without_whole_marks(data)  # It is not stored yet, so it must pass its hooks.
            return data, read_tagged(new) if new is data or may_have_tag(new) else read(new)
        except BaseException as exc:
            pass_on_exit(exc)
            if isinstance(exc, MemoryError):
                raise
            text = _read_error_text(exc, data, plan)
            raise EncodeError(f"{where}: the value would not come back: {text}") from exc

    return roundtrip


# ---------------------------------------------------------------- errors


def encode_error(exc: BaseException, where: str) -> Exception:
    """Return the error to raise for an exception that occurred while encoding."""
    if isinstance(exc, MemoryError):
        return exc
    if isinstance(exc, UnicodeEncodeError):
        text = (
            "the text holds a lone surrogate, which is no Unicode; "
            "store bytes from .encode('utf-8', 'surrogateescape')"
        )
    elif isinstance(exc, RecursionError):
        text = "the value refers to itself or is nested too deeply; flatten it"
    elif isinstance(exc, ValueError) and "integer string conversion" in text_of(exc):
        text = "the int has too many digits to be written as text; store it as bytes or hex"
    else:
        text = _message_of(exc)
    return EncodeError(f"{where}: {text}")


def _message_of(exc: BaseException) -> str:
    """Return an error's message, or its repr if it is not an `Exception`."""
    return text_of(exc) if isinstance(exc, Exception) else repr_of(exc)


def large_payload(what: str, size: int) -> str:
    """Return the warning for a payload that is within the limit, but costly to keep."""
    return (
        f"{what} is {size:,} bytes; every replica keeps it for as long as its run, so store large "
        "documents elsewhere and pass their key"
    )


def within_limit(data: bytes, limit: int, where: str) -> bytes:
    """Return an oversized payload without its optional marks, or raise `PayloadTooLarge`."""
    data = without_whole_marks(data)
    if len(data) > limit:
        data = without_layouts(data)
    if len(data) > limit:
        raise too_large(len(data), limit, where)
    return data


def too_large(size: int, limit: int, where: str, *, is_exact: bool = True) -> PayloadTooLarge:
    """Return the error for a payload over the limit."""
    text = (
        f"{where} is {'' if is_exact else 'more than '}{size} bytes, over the limit of {limit}; "
        "store it elsewhere and pass a reference"
    )
    # A replay raises this error anew, and an older run may have passed its text to a step.
    if WRITER.rules.links_large_files:
        text += "; see docs/integrate/recipes.md#large-files"
    return PayloadTooLarge(text, size=size, limit=limit, where=where)


def _decode_error(
    exc: BaseException, data: bytes | memoryview, plan: Plan, label: str, where: str
) -> Exception:
    if isinstance(exc, MemoryError):
        return exc
    return DecodeError(f"{where}: cannot be read as {label}: {_read_error_text(exc, data, plan)}")


def _read_error_text(exc: BaseException, data: bytes | memoryview, plan: Plan) -> str:
    text = _message_of(exc)
    if isinstance(exc, RecursionError):
        text = "nested too deeply"
    elif isinstance(exc, msgspec.ValidationError):
        # msgspec's error does not name the enum or the class. That of `lift` does.
        try:
            plan.lift(_read_plain(data or b"null"))
        except PlanError as error:
            text = str(error)
        except BaseException as raised:
            pass_on_exit(raised)
            text = text_of(exc)
    return text
