"""What both agent integrations share: the versions, the retry rule, and only public names."""

import ast
import asyncio
import re
import sys
import tomllib
from pathlib import Path

import pytest

import fusee
from fusee.integrations import frameworks
from tests.support.virtual_time import run_in_virtual_time

ROOT = Path(__file__).parents[2]
INTEGRATIONS = ("fingerprints", "frameworks", "long_chats", "pydantic_ai", "openai_agents")
OWN_MODULES = tuple(f"fusee.integrations.{name}." for name in INTEGRATIONS)


def sources():
    for name in INTEGRATIONS:
        yield from (ROOT / "fusee/integrations").glob(f"{name}.py")
        yield from (ROOT / "fusee/integrations" / name).rglob("*.py")


def unlisted_members():
    """Return the names that Fusee's public classes have, but that the manual does not offer."""
    from tests.compat.surface import INTERNAL

    private = set()
    for public in fusee.__all__:
        for cls in getattr(getattr(fusee, public), "__mro__", ()):
            if cls.__module__.startswith("fusee"):
                private |= {n for n in vars(cls) if n.startswith("_") and not n.endswith("__")}
    return private, set(INTERNAL["Engine"].split())


def private_uses(source):
    """Return each use of a name of Fusee that is not public."""
    private, internal = unlisted_members()
    found = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            found += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            module = "fusee.<relative>" if node.level else node.module
            found += [f"{module}.{alias.name}" for alias in node.names]
        elif isinstance(node, ast.Constant) and str(node.value).startswith("fusee."):
            if node.value in sys.modules:  # for `import_module` or `sys.modules`
                found.append(node.value)
        elif isinstance(node, ast.Attribute):
            owner = ast.unparse(node.value)
            if owner == "fusee":
                found.append(f"fusee.{node.attr}")
            elif node.attr in internal or (node.attr in private and owner != "self"):
                found.append(f"fusee.<object>.{node.attr}")
    return [
        name
        for name in found
        if name.startswith("fusee.")
        and name.removeprefix("fusee.") not in fusee.__all__
        and not f"{name}.".startswith(OWN_MODULES)
    ]


@pytest.mark.style
@pytest.mark.parametrize("path", sorted(sources()), ids=lambda path: str(path.relative_to(ROOT)))
def test_the_integrations_use_only_public_names_of_fusee(path):
    # Diagnostics and recorded outputs have no public interface, so one module offers them to both.
    allowed = ["fusee.base.logging.diagnose_definition", "fusee.base.logging.logger"]
    allowed.append("fusee.sdk.ops.agent_outputs.recorded_output")
    assert private_uses(path.read_text()) == (allowed if path.name == "frameworks.py" else [])


@pytest.mark.style
@pytest.mark.parametrize(
    "line",
    [
        "from fusee.sdk.current import CURRENT",
        "from fusee.sdk.retry import Retry",
        "from fusee import sdk",
        "from ..sdk import context",
        "import fusee.loop.workflow_loop",
        "fusee.sdk.current.CURRENT.get()",
        "import_module('fusee.sdk.context')",
        "ctx._activation",
        "engine.runtime",
    ],
)
def test_a_planted_private_name_is_reported(line):
    assert len(private_uses(f"import fusee\nfusee.Retry(3)\n{line}")) == 1


@pytest.mark.parametrize("extra", frameworks.SUPPORTED)
def test_each_extra_installs_the_supported_versions(extra):
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]

    assert project["optional-dependencies"][extra] == [frameworks.requirement(extra)]


@pytest.mark.parametrize("extra", frameworks.SUPPORTED)
def test_the_tested_version_is_the_one_that_the_tests_install(extra):
    distribution, _, (major, minor) = frameworks.SUPPORTED[extra]

    pins = re.findall(rf'"{distribution}\S*==(\d+\.\d+)', (ROOT / "pyproject.toml").read_text())

    assert set(pins) == {f"{major}.{minor}"}


def install(version, tmp_path, monkeypatch):
    folder = tmp_path / f"openai_agents-{version}.dist-info"
    folder.mkdir()
    (folder / "METADATA").write_text(f"Name: openai-agents\nVersion: {version}\n")
    monkeypatch.syspath_prepend(tmp_path)


@pytest.mark.parametrize("version", ["0.3.0", "0.27.9", "1.0.0rc1", "1.29.0"])
def test_another_version_is_refused_with_the_command_that_helps(version, tmp_path, monkeypatch):
    install(version, tmp_path, monkeypatch)

    with pytest.raises(ImportError, match=f"0.28 and below 1.0, but {version} is .*pip install"):
        frameworks.check_version("openai-agents")


@pytest.mark.parametrize(
    ("version", "warnings"), [("0.28.0", 0), ("0.30.9", 0), ("0.31.0rc1", 1), ("0.100.0", 1)]
)
def test_only_a_version_above_the_tested_one_gets_a_warning(
    version, warnings, tmp_path, monkeypatch, caplog
):
    install(version, tmp_path, monkeypatch)

    frameworks.check_version("openai-agents")
    run_in_virtual_time(lambda engine: asyncio.sleep(0), tmp_path / "data")

    assert caplog.text.count(f"{version} is installed, but Fusee is tested up to 0.30") == warnings
    assert caplog.text.count("[untested-framework]") == warnings


class Base:
    _annotated: int

    def __init__(self):
        self._assigned = 1


class Derived(Base):
    def _method(self): ...


@pytest.mark.parametrize(
    "name", ["", ":Base", ":Derived._method", ":Derived._annotated", ":Derived._assigned"]
)
def test_only_missing_private_names_are_reported_with_the_tested_version(
    name, tmp_path, monkeypatch
):
    install("0.31.0", tmp_path, monkeypatch)
    present = __name__ + name

    frameworks.check_private_names("openai-agents", present)
    with pytest.raises(ImportError, match=r"needs \S+_gone, which .* 0.31.0.*agents==0.30.\*"):
        frameworks.check_private_names("openai-agents", present, f"{present}_gone")


def test_a_missing_framework_is_named(monkeypatch):
    monkeypatch.setattr(sys, "path", [])

    with pytest.raises(ImportError, match="pydantic-ai-slim .* not installed.*'pydantic-ai'"):
        frameworks.check_version("pydantic-ai")


@pytest.mark.parametrize(("asked", "delay"), [(2.5, 2.5), (-1, 0), (float("nan"), 0), (1e99, 3600)])
def test_the_wait_that_a_provider_asks_for_is_bounded(asked, delay):
    assert frameworks.retry_after(asked, OSError()).delay == delay


@pytest.mark.parametrize("retry", [None, fusee.Retry(2)])
def test_the_workflow_gets_the_error_of_the_last_attempt(retry):
    async def request() -> None:
        error = ConnectionError(f"attempt {fusee.current_step().attempt}")
        raise frameworks.retry_after(0, error) from error

    @fusee.workflow
    async def ask(ctx: fusee.Context) -> str:
        try:
            await ctx.step(fusee.step(request, retry=retry))
        except Exception as error:
            return repr(frameworks.own_error(error))
        return "answered"

    async def main():
        async with fusee.Engine.open(":memory:", workflows=[ask]) as engine:
            return await (await engine.start(ask, "ask")).result()

    assert asyncio.run(main()) == f"ConnectionError('attempt {2 if retry else 1}')"
