"""Only their owners assign the fields of the classes that many modules share."""

import ast
from pathlib import Path

import pytest

PACKAGE = Path(__file__).parent.parent / "fusee"
pytestmark = pytest.mark.style


def sources_with(word):
    """Return the modules that contain a word, by their path in the package."""
    texts = {
        path.relative_to(PACKAGE).as_posix(): path.read_text() for path in PACKAGE.rglob("*.py")
    }
    return {name: text for name, text in texts.items() if word in text}


def last_name(node):
    """Return "core" for `core`, `runtime.core` and `self._core`."""
    return ast.unparse(node).rpartition(".")[2].lstrip("_")


def assigned_fields(source, owner):
    """Return the attributes that the code changes on a variable or attribute named `owner`."""
    found = []
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Attribute(value, field, ast.Store() | ast.Del()) if last_name(value) == owner:
                found.append(field)
            case ast.Call(ast.Name("setattr"), [value, field, _]) if last_name(value) == owner:
                found.append(ast.unparse(field))
    return found


def assignments_to(variable):
    """Return by module the attributes that the package changes on a variable of this name."""
    return {
        name: fields
        for name, source in sources_with(variable).items()
        if (fields := assigned_fields(source, variable))
    }


def test_only_the_engine_assigns_fields_of_the_core():
    found = {
        name: fields
        for name, fields in assignments_to("core").items()
        if not name.startswith("engine/")
    }

    assert found == {}, "pass an argument to Core, or call a method of the field's owner"


@pytest.mark.parametrize("variable", ["local", "dispatcher"])
def test_only_the_dispatcher_assigns_its_fields(variable):
    assert assignments_to(variable) == {}, "pass an argument to LocalDispatcher, or call a method"


def test_only_the_step_runner_assigns_its_fields():
    assert assignments_to("runner") == {}, "pass an argument to StepRunner, or call a method"


def test_only_their_owner_assigns_the_encryption_flags():
    found = {
        name
        for flag in ("encrypts", "lacks_key", "refuses_data")
        for name, source in sources_with(f".{flag}").items()
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Attribute) and node.attr == flag and isinstance(node.ctx, ast.Store)
    }

    assert found == {"engine/encryption/encryption_state.py"}


@pytest.mark.parametrize(
    "line",
    [
        "core.draining = True",
        "self._table = runtime.core.permits = table",
        "old, self._core.permits = 1, 2",
        "self.core.leaked_tasks += 1",
        "setattr(core, 'is_paused', True)",
    ],
)
def test_a_planted_assignment_is_found(line):
    assert len(assigned_fields(line, "core")) == 1
