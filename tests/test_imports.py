"""The import layers, the pure cores, and the modules that `import fusee` loads."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import fusee

ROOT = Path(__file__).parent.parent
NEVER_LOADED = ("ssl", "sqlite3", "click", "uvloop", "cronsim")


def modules_loaded_by(statement: str) -> set[str]:
    """Return the modules that a statement adds to those of a new process."""
    code = f"import sys; old = set(sys.modules); {statement}; print(*set(sys.modules) - old)"
    return set(subprocess.check_output([sys.executable, "-c", code], cwd=ROOT, text=True).split())


def contracts_broken_in(root: Path) -> str:
    """Check the contracts of the package below `root`; "" when all are kept."""
    pytest.importorskip("importlinter", reason="import-linter runs on the default Python only")
    code = "from importlinter.cli import lint_imports_command; lint_imports_command()"
    done = subprocess.run(
        [sys.executable, "-c", code, "--no-cache", "--no-logo"],
        cwd=root,
        capture_output=True,
        text=True,
        check=False,
    )
    return "" if done.returncode == 0 else done.stdout + done.stderr


@pytest.fixture
def copy(tmp_path: Path) -> Path:
    # Other processes write compiled modules meanwhile, under names that come and go.
    compiled = shutil.ignore_patterns("__pycache__")
    shutil.copytree(ROOT / "fusee", tmp_path / "fusee", ignore=compiled)
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    return tmp_path


def test_import_fusee_loads_msgspec_and_the_standard_library_only() -> None:
    modules = modules_loaded_by("import fusee")

    packages = {name.partition(".")[0] for name in modules}
    assert packages - set(sys.stdlib_module_names) <= {"fusee", "msgspec"}
    assert [name for name in NEVER_LOADED if name in modules] == []


def test_a_star_import_brings_the_public_names_and_nothing_else() -> None:
    brought: dict[str, object] = {}
    exec("from fusee import *", brought)

    assert sorted(brought) == sorted([*fusee.__all__, "__builtins__"])


def test_a_public_name_loads_only_its_own_home() -> None:
    code = "import sys, fusee; fusee.Retry; print('fusee.embed.engine' in sys.modules)"

    assert subprocess.check_output([sys.executable, "-c", code], cwd=ROOT, text=True) == "False\n"
    with pytest.raises(AttributeError, match="no attribute 'Rety'"):
        _ = fusee.Rety  # type: ignore[attr-defined]


def test_import_fusee_loads_only_its_version_and_the_typing_module() -> None:
    needed = modules_loaded_by("import os, typing")

    added = modules_loaded_by("import fusee") - needed

    assert added == {
        "fusee",
        "fusee.base",
        "fusee.base.version",
    }


def test_every_package_keeps_to_its_layer() -> None:
    assert contracts_broken_in(ROOT) == ""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("module", "line", "complaint"),
    [
        ("fusee/vr/planted.py", "import time", "fusee.vr is not allowed to import time"),
        ("fusee/log/planted.py", "from os import path", "fusee.log is not allowed to import os"),
        ("fusee/base/planted.py", "import fusee.io", "fusee.base is not allowed to import"),
        ("fusee/journal/planted.py", "import fusee.vr", "not allowed to import fusee.vr"),
        ("fusee/cli/planted.py", "import sim", "fusee is not allowed to import sim"),
        ("fusee/planted/__init__.py", "", "not listed as layers"),
    ],
)
def test_a_planted_import_is_reported(copy: Path, module: str, line: str, complaint: str) -> None:
    planted = copy / module
    planted.parent.mkdir(exist_ok=True)
    planted.write_text(f"{line}\n")

    assert complaint in contracts_broken_in(copy)
