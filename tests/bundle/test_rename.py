"""What `make rename` accepts, and what it would change. rename_checks.py runs it on a clone."""

import ast
import re

import pytest

from bundle.names import NAMES, PLACEHOLDERS
from bundle.rename import parse
from bundle.replacements import plan, read_texts, rules
from tests.bundle.owner import OPTIONS, OWNER

pytestmark = pytest.mark.style
with_placeholders = pytest.mark.skipif(not NAMES.are_placeholders, reason="the clone is renamed")


def test_the_go_module_is_below_the_repository_unless_it_has_its_own_path():
    others = [option for option in OPTIONS if not option.startswith("--go=")]

    assert parse(OPTIONS) == OWNER
    assert parse(others).go == "git.example/Acme/flow/go"


@pytest.mark.parametrize(
    "option",
    [
        "--repository=git@git.example:acme/flow",
        "--repository=https://git.example/acme/flow.git",
        "--repository=https://git.example/acme/flow/",
        "--repository=https://fusee.invalid/repository",
        "--go=git.example/acme/flow",
        "--go=acme/go",
        "--maven=acme",
        "--maven=invalid.fusee",
        "--npm=@acme",
        "--npm=Flow",
        "--pypi=flow-",
        "--pypi=",
        "--crate=1flow",
        f"--crate={65 * 'a'}",
        "--galaxy=acme-inc",
        "--chart=flow\n",
        "--authors=A & B",
    ],
)
def test_an_invalid_name_is_refused(option, capsys):
    with pytest.raises(SystemExit):
        parse([*OPTIONS, option])

    assert f"{option.partition('=')[0]} cannot be" in capsys.readouterr().err


@with_placeholders
def test_the_manifests_have_the_placeholders():
    assert NAMES == PLACEHOLDERS


@with_placeholders
@pytest.mark.real
def test_each_rule_still_finds_its_place():
    texts = read_texts().items()

    for rule in rules(OWNER):
        assert any(rule.apply(path, text) != text for path, text in texts), rule


@with_placeholders
@pytest.mark.slow
def test_no_placeholder_remains_and_the_engine_keeps_its_code():
    def code(text):
        module = ast.parse(text)
        return [ast.dump(node) for node in module.body[bool(ast.get_docstring(module)) :]]

    before, changes = read_texts(), plan(OWNER)
    placeholder = re.compile(r"fusee\W{1,3}invalid|invalid\W{1,5}fusee|@fusee[/`]|Fusee authors")

    assert [path for path, text in (before | changes).items() if placeholder.search(text)] == []
    assert [path for path in changes if path.startswith(("protocol/", "conformance/"))] == []
    with_npm = [path for path, text in changes.items() if OWNER.npm in text]
    assert [path for path in with_npm if path.endswith((".go", ".java", ".rs"))] == []
    for path in (path for path in changes if path.startswith("fusee/")):
        assert code(changes[path]) == code(before[path]), path
