"""Every request is declared completely, and has a handler in every mode.

No test here names a request of the product, so a new one is tested without an edit.
"""

import os
from contextlib import asynccontextmanager

import msgspec
import pytest
from msgspec import inspect
from msgspec.structs import asdict, replace

import fusee
from fusee.api.encryption import without_key
from fusee.api.envelopes import Call, decode, encode
from fusee.api.requests import REQUESTS, Request, Traits
from fusee.base.errors import EngineError, FuseeError, NoQuorum, Overloaded, UpgradeRequired
from fusee.runtime.admin_target import OwnerTarget
from tests.embed.group.test_calls import three
from tests.server.scripted import with_manual_time
from tests.worker.deployment import deployed

FACTS = {"changes": False, "user_data": "none", "executor": "owner"}


@fusee.workflow(name="a", version="a")
async def ends_at_once(ctx: fusee.Context) -> None:
    """The samples name this workflow."""


def sample_of(info):
    """Return a small valid value of a type. It prefers a value to None."""
    match info:
        case inspect.StructType():
            given = {one.name: sample_of(one.type) for one in info.fields if one.required}
            return info.cls(**given)
        case inspect.UnionType():
            return sample_of(info.types[0])
        case inspect.ListType():
            return [sample_of(info.item_type)]
        case inspect.LiteralType():
            return info.values[0]
        case inspect.EnumType():
            return next(iter(info.cls))
        case inspect.BytesType():
            return os.urandom(info.min_length) if info.min_length else b"{}"
        case _:
            plain = {inspect.StrType: "a", inspect.IntType: 1, inspect.FloatType: 1.0}
            return {**plain, inspect.BoolType: False, inspect.DictType: {}}[type(info)]


def sample(kind):
    return sample_of(inspect.type_info(kind))


# ---------------------------------------------------------------- declarations


@pytest.mark.parametrize("omitted", FACTS)
def test_traits_that_omit_a_fact_are_refused(omitted):
    with pytest.raises(TypeError, match=omitted):
        Traits(**{name: fact for name, fact in FACTS.items() if name != omitted})


def test_a_request_without_traits_a_result_or_an_idempotency_key_cannot_be_defined():
    with pytest.raises(TypeError, match="must declare `traits"):

        class NoTraits(Request[int], frozen=True, tag="new"):
            pass

    with pytest.raises(TypeError, match="must name its result type"):

        class NoResult(Request, frozen=True, tag="new"):
            traits = Traits(**FACTS)

    with pytest.raises(TypeError, match="needs generated_id or `identity`"):

        class NoKey(Request[int], frozen=True, tag="new"):
            traits = Traits(**{**FACTS, "changes": True})


def check_declaration(kind):
    """Use each trait as the transports do, which fails if a field that it needs is missing."""
    traits, request = kind.traits, sample(kind)
    msgspec.convert(asdict(traits), Traits)
    assert isinstance(kind.__struct_config__.tag, str), "it has no tag"
    assert (request.routing_id == "a") == traits.executor.startswith("owner")

    if traits.generated_id is not None:
        request = replace(request, **{traits.generated_id: None})
    first = request.for_first_attempt(os.urandom)
    again = first.for_retry(since=1)
    assert first.for_first_attempt(os.urandom) == first
    assert again.identity == first.identity
    assert first.identity or traits.generated_id is None
    assert (again != first) == (first.retry in ("flagged", "since"))

    ordinal = next((one for one in inspect.type_info(kind).fields if one.name == "ordinal"), None)
    is_newest_meant = ordinal is not None and isinstance(ordinal.type, inspect.UnionType)
    assert is_newest_meant or traits.retry != "same_run", "it has no ordinal to replace"
    if is_newest_meant and traits.changes:
        assert traits.retry != "same", "a retry could change a later run"

    if traits.user_data == "optional":
        assert without_key(first).hides_data
    first.check_level(traits.level)
    with pytest.raises(UpgradeRequired, match=f"needs format level {traits.level:d}"):
        Request.check_level(first, traits.level - 1)
    return again


@pytest.mark.parametrize("kind", REQUESTS, ids=lambda kind: kind.__name__)
def test_the_fields_of_a_request_fit_its_traits(kind):
    sent = Call(1, None, check_declaration(kind))

    assert decode(encode(sent)) == sent


@pytest.mark.parametrize(
    "wrong",
    [
        {"retry": "flagged"},
        {"retry": "since"},
        {"retry": "twice"},
        {"user_data": "optional"},
        {"changes": True, "generated_id": "absent_id"},
        {"changes": True, "generated_id": "new_id"},  # A retry could change a later run.
    ],
    ids=str,
)
def test_traits_that_do_not_fit_the_fields_are_reported(wrong):
    class NewRequest(Request[int], frozen=True, tag="new"):
        workflow_id: str
        ordinal: int | None
        new_id: str | None

        traits = Traits(**{**FACTS, **wrong})

    with pytest.raises((AssertionError, TypeError, msgspec.ValidationError)):
        check_declaration(NewRequest)


# ---------------------------------------------------------------- handlers


class ForgottenRequest(Request[int], frozen=True, tag="forgotten"):
    """It is declared completely, but has no handler."""

    workflow_id: str

    traits = Traits(**{**FACTS, "executor": "owner_or_server"})


@asynccontextmanager
async def runtime_in(mode, directory):
    if mode == "standalone":
        async with fusee.Engine.open(directory, workflows=[ends_at_once]) as engine:
            yield engine.runtime
    elif mode in ("primary", "backup"):
        async with three(ends_at_once) as (_, replicas):
            yield replicas[mode == "backup"].engine.runtime
    else:
        async with deployed(directory) as site:
            if mode == "server without workers":
                yield site.server.runtime
                return
            (worker,) = await site.workers(1, ends_at_once)
            yield {"server": site.server, "worker": worker, "client": await site.join()}[
                mode
            ].runtime


def is_sent_in(mode, traits):
    if mode == "server without workers":
        return traits.executor in ("server", "owner_or_server")
    if traits.is_internal:
        senders = {
            "owner": ("worker", "client"),
            "server": ("standalone", "primary", "worker"),
            "any_worker": ("server",),
            "receiver": ("backup",),
        }
        return mode in senders[traits.executor]
    return True


async def is_handled(runtime, request):
    """Return whether a handler has answered, with a result or with a refusal."""
    try:
        await OwnerTarget(runtime).call(request)
    except NoQuorum, Overloaded:  # It has waited in vain for someone to take it.
        return False
    except FuseeError as error:
        return type(error) is not EngineError  # The receiver does not know the request.
    except KeyError:
        return False
    return True


@pytest.mark.parametrize(
    "mode",
    ["standalone", "primary", "backup", "server", "server without workers", "worker", "client"],
)
@with_manual_time
async def test_every_request_has_a_handler_in_every_mode(mode, tmp_path):
    kinds = [kind for kind in (*REQUESTS, ForgottenRequest) if is_sent_in(mode, kind.traits)]

    async with runtime_in(mode, tmp_path) as runtime:
        missing = [kind for kind in kinds if not await is_handled(runtime, sample(kind))]

    assert missing == [ForgottenRequest]
