"""List what programs may rely on: public names, parameters, commands, routes, settings and metrics.

`surface.txt` has one line for each such fact, and the next release is compared with it. After a
change of the public surface, run `python -m tests.compat.surface` to record it.
"""

from __future__ import annotations

import enum
import inspect
from argparse import ArgumentParser
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

import click

import fusee
import fusee.testing
from fusee.admin.health.pages import page_of
from fusee.cli.exit_codes import ExitCode
from fusee.cli.main import cli
from fusee.runtime.config import SETTINGS
from fusee.web.api.openapi import openapi_document
from tests.admin.scrapes import knowing_everything, scrape

SNAPSHOT = Path(__file__).with_name("surface.txt")
REQUIRED = " is required"
# Fusee makes these objects for its users, so their constructors are not public.
NOT_CONSTRUCTED = {
    "Context",
    "Engine",
    "Op",
    "Relay",
    "Run",
    "StepContext",
    "StubCall",
    "Workflow",
    "SyncUpdateHandle",
    "UpdateHandle",
}
# Members that Fusee's own packages use on public classes, and that the manual never offered.
INTERNAL = {
    "Cluster": "check_secured tls",
    "Engine": "runtime frontend",
    "Faults": "plan",
    "Op": "arrive codec default due_us number owner read_only read_signal finish_yield",
    "Query": "codecs decode encode",
    "Signal": "codec decode encode",
    "Stub": "ask fails_test remember",
    "Workflow": "hold_reason is_replaced_by",
}
ROUTES = ("livez", "readyz", "startupz", "primary", "backup", "status", "metrics")


def parameter_facts(name, function):
    parameters = [
        one for one in inspect.signature(function).parameters.values() if one.name != "self"
    ]
    for position, one in enumerate(parameters):
        if one.kind is one.VAR_POSITIONAL:
            yield f"{name} takes more positional arguments"
        elif one.kind is one.VAR_KEYWORD:
            yield f"{name} takes more keyword arguments"
        else:
            label = f"argument {position}" if one.kind is one.POSITIONAL_ONLY else one.name
            yield f"{name} takes {label}"
            if one.kind is one.POSITIONAL_OR_KEYWORD:
                yield f"{name} takes {label} at position {position}"
            if one.default is one.empty:
                yield f"{name} takes {label}, which{REQUIRED}"


def function_facts(name, function):
    yield name
    if inspect.iscoroutinefunction(function):
        yield f"{name} is async"
    yield from parameter_facts(name, function)


def class_facts(name, cls):
    yield name
    own = [base for base in cls.__mro__ if base.__module__.startswith("fusee")]
    if issubclass(cls, BaseException):
        # Journals store this name, so the class cannot move.
        yield f"{name} is recorded as {cls.__module__}:{cls.__qualname__}"
        yield from (f"{name} is a {base.__name__}" for base in cls.__mro__[1:-1])
    if issubclass(cls, enum.Enum):
        yield from (f"{name}.{member.name} is {member.value}" for member in cls)
        return
    if cls.__name__ not in NOT_CONSTRUCTED and any("__init__" in vars(base) for base in own):
        yield from parameter_facts(name, cls.__init__)
    members = {member for base in own for member in (*vars(base), *inspect.get_annotations(base))}
    for member in members:
        if member.startswith("_") or member in INTERNAL.get(cls.__name__, "").split():
            continue
        value = getattr(cls, member, None)
        if inspect.isfunction(value) or inspect.ismethod(value):
            yield from function_facts(f"{name}.{member}", value)
        else:
            yield f"{name}.{member}"


def python_facts(module):
    for public in module.__all__:
        value, name = getattr(module, public), f"{module.__name__}.{public}"
        yield from (class_facts if inspect.isclass(value) else function_facts)(name, value)


def integration_facts():
    """Yield the facts of the integrations. Those of a library that is missing stay as recorded."""
    for library in ("sqlalchemy", "django", "starlette"):
        name = f"fusee.integrations.{library}"
        if find_spec(library) is None:
            yield from (fact for fact in recorded_facts() if fact.startswith(name))
            continue
        module = import_module(name)
        for public in module.__all__:
            value, path = getattr(module, public), f"{name}.{public}"
            yield from class_facts(path, value) if inspect.isclass(value) else [path]
    name = "fusee.integrations.django.tasks"
    if find_spec("django_tasks") is None:
        yield from (fact for fact in recorded_facts() if fact.startswith(name))
    else:  # Its methods are Django's.
        yield from function_facts(f"{name}.Backend", import_module(name).Backend.__init__)
        options = import_module(f"{name}.backend").OPTIONS
        yield from (f"{name}.Backend has the option {option}" for option in options)
        module = import_module("fusee.integrations.django.management.commands.fusee_tasks")
        module.Command().add_arguments(parser := ArgumentParser(add_help=False))
        arguments = vars(parser.parse_args([]))
        yield from (f"{name}: manage.py fusee_tasks takes --{one}" for one in arguments)
    for package, library in (("openai_agents", "agents"), ("langgraph", "langgraph")):
        name = f"fusee.integrations.{package}"
        if find_spec(library) is None:
            yield from (fact for fact in recorded_facts() if fact.startswith(name))
        else:  # A private base class is the framework's to change.
            yield from (fact for fact in python_facts(import_module(name)) if " is a _" not in fact)
    name = "fusee.integrations.pydantic_ai"
    if find_spec("pydantic_ai") is None:
        yield from (fact for fact in recorded_facts() if fact.startswith(name))
    else:  # Its methods are the framework's hooks.
        constructor = import_module(name).FuseeDurability.__init__
        yield from function_facts(f"{name}.FuseeDurability", constructor)


def command_facts(name, command):
    yield name
    arguments = [one for one in command.params if isinstance(one, click.Argument)]
    for one in command.params:
        labels = [*one.opts, *one.secondary_opts]
        for label in [f"argument {arguments.index(one)}"] if one in arguments else labels:
            yield f"{name} takes {label}"
            if one.required:
                yield f"{name} takes {label}, which{REQUIRED}"
            if one.envvar:
                yield f"{name} reads {label} from {one.envvar}"
            for choice in getattr(one.type, "choices", ()):
                yield f"{name} takes {label} {choice}"
    if isinstance(command, click.Group):
        context = click.Context(command)
        for child in command.list_commands(context):
            yield from command_facts(f"{name} {child}", command.get_command(context, child))


def operator_facts():
    vitals = knowing_everything()
    for sample in scrape(vitals).samples:
        yield f"metric {sample.name}"
        yield from (f"metric {sample.name} has the label {label}" for label in sample.labels)
    yield from (f"route /{route}" for route in ROUTES if page_of(route, "", vitals).code != 404)
    yield from (f"exit code {code.name} is {code.value}" for code in ExitCode)


def schema_facts(name, schema, components, *, is_input, outer=()):
    """Yield the types, choices and fields of a JSON Schema. `outer` ends a recursive type."""
    if reference := schema.get("$ref"):
        if reference not in outer:
            target, outer = components[reference.rpartition("/")[2]], (*outer, reference)
            yield from schema_facts(name, target, components, is_input=is_input, outer=outer)
        return
    kinds = schema.get("type", ())
    yield from (f"{name} as {kind}" for kind in ([kinds] if isinstance(kinds, str) else kinds))
    yield from (f"{name} as {choice!r}" for choice in schema.get("enum", ()))
    parts = [
        *((name, one) for one in (*schema.get("anyOf", ()), *schema.get("oneOf", ()))),
        *((f"{name}[{at}]", one) for at, one in enumerate(schema.get("prefixItems", ()))),
        *((f"{name}[]", schema.get(key)) for key in ("items", "additionalProperties")),
    ]
    for field, one in schema.get("properties", {}).items():
        parts.append((f"{name}.{field}", one))
        yield f"{name}.{field}"
        if is_input and field in schema.get("required", ()):
            yield f"{name}.{field}, which{REQUIRED}"
    for label, one in parts:
        if isinstance(one, dict):
            yield from schema_facts(label, one, components, is_input=is_input, outer=outer)


def api_facts(document):
    """Yield the routes of an OpenAPI document, with what each one takes and returns."""

    def facts_of(label, schema, *, is_input):
        return schema_facts(label, schema, document["components"]["schemas"], is_input=is_input)

    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            name = f"api {method.upper()} {path}"
            yield name
            yield f"{name} has the operation ID {operation['operationId']}"
            for one in operation["parameters"]:
                label = f"{name} takes {one['in']} {one['name']}"
                yield label
                if one.get("required"):
                    yield f"{label}, which{REQUIRED}"
                yield from facts_of(label, one["schema"], is_input=True)
            if body := operation.get("requestBody"):
                yield f"{name} takes body"
                schema = body["content"]["application/json"]["schema"]
                yield from facts_of(f"{name} takes body", schema, is_input=True)
            for code, response in operation["responses"].items():
                label = f"{name} returns body" if code == "200" else "api returns error"
                for media_type, content in response.get("content", {}).items():
                    if media_type == "application/json":
                        yield from facts_of(label, content["schema"], is_input=False)
                    else:
                        yield f"{name} returns {media_type}"


def setting_facts(settings):
    """Yield the keys of the configuration, by table, with their types and variables."""
    for setting in settings:
        table, _, key = setting.key.rpartition(".")
        name = f"configuration [{table}]" if table else "configuration"
        yield from (name, f"{name} takes {key}", f"{name} reads {key} from {setting.variable}")
        if setting.is_required:
            yield f"{name} takes {key}, which{REQUIRED}"
        yield from schema_facts(f"{name} takes {key}", setting.type.schema, {}, is_input=True)


def current_facts():
    return {
        *python_facts(fusee),
        *python_facts(fusee.testing),
        *integration_facts(),
        *command_facts("command fusee", cli),
        *operator_facts(),
        *api_facts(openapi_document("/")),
        *setting_facts(SETTINGS.values()),
    }


def recorded_facts():
    return set(SNAPSHOT.read_text().splitlines()) if SNAPSHOT.exists() else set()


def _holder_of(fact):
    """Return the fact of what requires an argument: a call, or an object inside a body."""
    call, _, argument = fact.removesuffix(REQUIRED).rstrip(",").partition(" takes ")
    outer = argument.split(",")[0].rpartition(".")[0]
    return f"{call} takes {outer} as object" if outer.startswith("body.") else call


def breaks(recorded, current):
    """Return what stops an older program: a fact that is gone, or a new required argument."""
    gone = [f"gone: {fact}" for fact in recorded - current if not fact.endswith(REQUIRED)]
    demanded = [
        f"new: {fact}"
        for fact in current - recorded
        if fact.endswith(REQUIRED) and _holder_of(fact) in recorded
    ]
    return sorted(gone + demanded)


if __name__ == "__main__":
    SNAPSHOT.write_text("".join(f"{fact}\n" for fact in sorted(current_facts())))
