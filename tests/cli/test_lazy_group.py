"""A group finds a subcommand in the module of its name."""

import click
import pytest
from click.testing import CliRunner

from fusee.cli.lazy_group import LazyGroup


@pytest.fixture
def group(tmp_path, monkeypatch):
    package = tmp_path / f"commands_{tmp_path.name}"
    package.mkdir()
    (package / "say_hello.py").write_text(
        "import click\nsay_hello = click.Command('say-hello', callback=lambda: print('hello'))\n"
    )
    (package / "helper.py").write_text("helper = print\n")
    monkeypatch.syspath_prepend(tmp_path)
    return LazyGroup("group", package=package.name)


def test_a_new_module_is_listed_and_runs_without_an_entry(group):
    assert group.list_commands(click.Context(group)) == ["say-hello"]
    assert CliRunner().invoke(group, ["say-hello"]).output == "hello\n"


@pytest.mark.parametrize("name", ["helper", "absent", "helper.helper", "a/b"])
def test_any_other_name_is_a_usage_error(group, name):
    result = CliRunner().invoke(group, [name])

    assert (result.exit_code, "No such command" in result.stderr) == (2, True)
