"""Find the types of the registered workflows, and of the messages that their code can reach."""

import inspect
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import reduce
from types import CodeType, FunctionType, ModuleType
from typing import Any

import msgspec
from msgspec.structs import replace

from fusee.api.code_types import CallTypes, CodeTypes
from fusee.base.errors import EncodeError, PayloadError
from fusee.sdk.messages import Query, Signal, Update
from fusee.sdk.workflow import Workflow
from fusee.values.codec.exact import plain_payload
from fusee.values.codec.json_schema import RESULT_SUFFIX, SchemaBuilder
from fusee.values.codec.schema_definitions import Definitions, Schema
lazy from fusee.sdk.registry import Registry
lazy from fusee.values.codec.plan import Plan

type Message = Signal[Any] | Query[Any, Any] | Update[Any, Any]

VISITED_MAX = 5_000
"""How many functions, classes and modules are searched for messages, the nearest first."""
_CLASSES: dict[str, type] = {"signal": Signal, "update": Update, "query": Query}


def code_types(registry: Registry) -> CodeTypes:
    """Return the types of a registry's code. Messages that share a name get a union."""
    builder = SchemaBuilder()
    found = CodeTypes()
    workflows = [registry.newest(name) for name in sorted({name for name, _ in registry.code})]
    messages: list[tuple[dict[str, CallTypes], str, Schema, Plan | None]] = []
    arguments = [_arguments_of(builder, workflow) for workflow in workflows]
    for message in sorted(_messages_of(registry), key=lambda one: one.name):
        with suppress(EncodeError):  # Nobody can send a message whose type cannot be stored.
            if isinstance(message, Signal):
                table, given, result = found.signals, message.codec.plan, None
            else:
                table = found.queries if isinstance(message, Query) else found.updates
                given, result = (codec.plan for codec in message.codecs)
            messages.append((table, message.name, builder.input_schema(given), result))
    # The results come after all inputs, which therefore get the plain names of their classes.
    for workflow, schema in zip(workflows, arguments, strict=True):
        returned = builder.result_schema(workflow.signature.result_codec.plan)
        description = inspect.cleandoc(workflow.__doc__ or "")
        found.workflows[workflow.name] = CallTypes(schema, returned, workflow.version, description)
    for table, name, schema, result in messages:
        _add(table, name, CallTypes(schema, builder.result_schema(result) if result else {}))
    found = replace(found, definitions=builder.definitions)
    return reduce(merged, registry.declared_types, found)


def input_plans(workflow: Workflow[Any, Any], kind: str, name: str) -> list[Plan]:
    """Return the input types of each "signal", "update" or "query" of a name that code reaches."""
    plans: list[Plan] = []
    for message in _messages_of([workflow]):
        if message.name == name and isinstance(message, _CLASSES[kind]):
            with suppress(EncodeError):
                codec = message.codec if isinstance(message, Signal) else message.codecs[0]
                plans.append(codec.plan)
    return plans


def merged(first: CodeTypes, second: CodeTypes) -> CodeTypes:
    """Return the types of two workers. For a workflow that both have, the second counts.

    The definitions of the first keep their names, and the second shares those that are the same.
    """
    definitions = Definitions(first.definitions)
    plain = msgspec.to_builtins(replace(second, definitions={}))
    plain = definitions.drafted(plain, second.definitions)
    for key, suffix in (("input", ""), ("result", RESULT_SUFFIX)):
        for call in (one for table in plain.values() for one in table.values()):
            call[key] = definitions.resolved(call[key], suffix)
    second = msgspec.convert(plain, CodeTypes)
    tables = dict(first.signals), dict(first.queries), dict(first.updates)
    for table, added in zip(tables, (second.signals, second.queries, second.updates), strict=True):
        for name, types in added.items():
            _add(table, name, types)
    return CodeTypes(first.workflows | second.workflows, *tables, definitions.named())


def _add(table: dict[str, CallTypes], name: str, types: CallTypes) -> None:
    known = table.get(name, types)
    table[name] = CallTypes(_either(known.input, types.input), _either(known.result, types.result))


def _either(one: Schema, other: Schema) -> Schema:
    choices, added = (x["anyOf"] if x.keys() == {"anyOf"} else [x] for x in (one, other))
    new = [choice for choice in added if choice not in choices]
    return {"anyOf": [*choices, *new]} if new else one


def _arguments_of(builder: SchemaBuilder, workflow: Workflow[Any, Any]) -> Schema:
    properties: dict[str, Schema] = {}
    required: list[str] = []
    for key, codec, default in workflow.signature.parameters:
        properties[key] = builder.input_schema(codec.plan)
        if default is not inspect.Parameter.empty:
            try:
                value = msgspec.json.decode(plain_payload(codec.encode(default)) or b"null")
                msgspec.msgpack.encode(value)  # The answer is sent in this form.
            except PayloadError, OverflowError:
                continue
            properties[key]["default"] = value
        elif key.isidentifier():  # Not "*" or "**".
            required.append(key)
    return {
        "type": "object",
        "properties": properties,
        "required": required,
        "additionalProperties": False,
    }


def _messages_of(workflows: Iterable[Workflow[Any, Any]]) -> Iterator[Message]:
    """Yield the messages in the workflows' modules, and those that their code reaches by name.

    That follows calls of helper functions, and attributes of modules and classes.
    """
    functions = [inspect.unwrap(workflow.fn) for workflow in workflows]
    scopes = {id(one): one for fn in functions if (one := getattr(fn, "__globals__", None))}
    values = [value for scope in scopes.values() for value in list(scope.values())]
    # Ask for types, because `isinstance` would wake a lazy proxy.
    ahead = [*(one for one in values if _is_message(one)), *functions]
    seen = set(map(id, ahead))
    for count, value in enumerate(ahead):
        if _is_message(value):
            yield value
        elif count < VISITED_MAX:
            added = {id(one): one for one in _used_by(value) if id(one) not in seen}
            seen |= added.keys()
            ahead += added.values()


def _is_message(value: object) -> bool:
    return issubclass(type(value), Signal | Query | Update)


def _used_by(value: Any) -> Iterator[Any]:
    """Yield the messages, functions and classes that a function or a class names."""
    found: list[Any] = []
    if issubclass(type(value), type):
        found = [one for cls in inspect.getmro(value)[:-1] for one in cls.__dict__.values()]
    elif type(value) is FunctionType:
        names = dict.fromkeys(_names_in(value.__code__))
        scopes = [value.__globals__]
        for scope in scopes:
            for one in (scope[name] for name in names if name in scope):
                if type(one) is not ModuleType:
                    found.append(one)
                elif all(vars(one) is not other for other in scopes):
                    scopes.append(vars(one))
        found.append(vars(value).get("__wrapped__"))
    for one in found:
        if _is_message(one):
            yield one
        elif issubclass(type(one), Workflow):
            yield one.fn
        elif issubclass(type(one), staticmethod | classmethod):
            yield one.__func__
        elif issubclass(type(one), FunctionType | type):
            package = str(one.__module__).partition(".")[0]
            if package != "fusee" and package not in sys.stdlib_module_names:
                yield one


def _names_in(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            yield from _names_in(inner)
