"""griffe finds no change in the public Python API that breaks a program of the previous release."""

import gc
import re

import griffe
import pytest

from tests.compat.api import unlisted
from tests.compat.surface import INTERNAL, NOT_CONSTRUCTED
from tests.compat.trees import copy_present, plant
from tests.support.release import PREVIOUS_RELEASE, unpack_release

pytestmark = pytest.mark.real
INTEGRATIONS = ("django", "openai_agents", "pydantic_ai", "sqlalchemy", "starlette")
MODULES = ("fusee", "fusee.testing", *(f"fusee.integrations.{name}" for name in INTEGRATIONS))
Kind = griffe.BreakageKind
LISTED = {
    r"\(strict=False\) has become": "A diagnostic that can mean a wrong result",
    r"\(deploy_check=False\) has become": "Replicas and workers make [the deploy check]",
    r"\(accept_unknown_workflows=False\) has become": "`accept_unknown_workflows` is on",
    "record_errors_on_close": "`record_errors_on_close`",
}


def public_api(tree):
    """Return one module with all that a tree exports, and all classes that its reference shows."""
    modules = griffe.ModulesCollection()
    gc.disable()  # The collector would only scan the growing model again and again.
    try:
        options = {"try_relative_path": False, "allow_inspection": False}
        griffe.load("fusee", search_paths=[tree], modules_collection=modules, **options)
    finally:
        gc.freeze()
        gc.enable()
    paths = {}
    for name in MODULES:
        if exists(tree, name):
            paths |= {f"{name}.{one}": f"{name}.{one}" for one in modules[name].exports}
    for page in tree.glob("docs/api/*.md"):
        for path in re.findall(r"^::: (\S+)", page.read_text(), re.MULTILINE):
            if not path.startswith(tuple(f"{one}." for one in paths)) and path not in paths:
                paths[path.rpartition(".")[2]] = path  # Programs never import it, so it may move.
    api = griffe.Module("api")
    for name, path in paths.items():
        target = modules[path]
        api.members[name] = target = target.final_target if target.is_alias else target
        target.public = True
        if target.is_class:
            add_struct_constructor(target)
    return api


def exists(tree, module):
    path = tree / module.replace(".", "/")
    return path.is_dir() or path.with_suffix(".py").is_file()


def add_struct_constructor(cls):
    """Give a `msgspec.Struct` the constructor that it has at run time, which griffe cannot see."""
    if "msgspec.Struct" not in (base.canonical_path for base in cls.bases):
        return
    is_by_name = str(cls.keywords.get("kw_only")) == "True"
    kind = griffe.ParameterKind["keyword_only" if is_by_name else "positional_or_keyword"]
    fields = [one for one in cls.attributes.values() if "property" not in one.labels]
    parameters = (griffe.Parameter(one.name, kind=kind, default=one.value) for one in fields)
    cls.set_member(
        "__init__", griffe.Function("__init__", parameters=griffe.Parameters(*parameters))
    )


def default_of(parameter):
    """Return the text of a default. That of a setting is an argument beside its description."""
    default = parameter.default
    if isinstance(default, griffe.ExprCall) and str(default.function) == "_setting":
        return " ".join(str(one).removeprefix("default=") for one in default.arguments[2:])
    return str(default)


def describe(breakage):
    """Return a line for a breakage, or None if it concerns nothing that was offered."""
    subject, old, new = breakage.obj, breakage.old_value, breakage.new_value
    owner = subject.parent.name if subject.parent.is_class else None
    name = f"{owner}.{subject.name}" if owner else subject.name
    if subject.name in INTERNAL.get(owner, "").split():
        return None
    if subject.name == "__init__" and owner in NOT_CONSTRUCTED:
        return None
    match breakage.kind:
        case Kind.CLASS_REMOVED_BASE:
            base = old[0].canonical_path.rpartition(".")[2]
            has_moved = base in (one.name for one in subject.mro())
            return None if has_moved else f"{name} has lost the base {base}"
        case Kind.PARAMETER_CHANGED_DEFAULT:
            before, after = default_of(old), default_of(new)
            return None if before == after else f"{name}({old.name}={before}) has become {after}"
        case Kind.ATTRIBUTE_CHANGED_VALUE:
            return f"{name} = {old} has become {new}"
        case _:
            parameter = next((one for one in (old, new) if isinstance(one, griffe.Parameter)), None)
            return f"{name}{f'({parameter.name})' if parameter else ''}: {breakage.kind.value}"


def differences(old, new):
    return set(filter(None, map(describe, griffe.find_breaking_changes(old, new))))


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    return public_api(unpack_release(tmp_path_factory.mktemp("release"), PREVIOUS_RELEASE, "docs"))


def test_the_api_of_the_release_is_intact(released, tmp_path):
    new = public_api(copy_present(tmp_path, "fusee", "docs/api"))

    found = differences(released, new)

    assert unlisted(found, LISTED) == []


def test_planted_breaks_are_found_against_the_release(released, tmp_path):
    tree = copy_present(tmp_path, "fusee", "docs/api")
    plant(tree / "fusee/sdk/context.py", "def uuid4(", "def renamed(")
    plant(tree / "fusee/__init__.py", '    "Retry",\n', "")
    plant(tree / "docs/api/workflows.md", "::: fusee.Retry\n", "")
    head = "class RunInfo(msgspec.Struct, frozen=True):\n"
    plant(tree / "fusee/engine/reports/describe.py", head, f"{head}    added: int\n")
    new = public_api(tree)

    assert differences(released, new) >= {
        "Context.uuid4: Public object was removed",
        "Retry: Public object was removed",
        "RunInfo.__init__(added): Parameter was added as required",
    }
