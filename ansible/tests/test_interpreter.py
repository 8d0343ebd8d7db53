"""The check of the application's Python, and the host's own Python that runs the modules."""

from __future__ import annotations

import ast
import json
import subprocess
import sys
from pathlib import Path

import pytest

PLUGINS = Path(__file__).resolve().parents[1] / "plugins"
DEBIAN_12_PYTHON = (3, 11)


@pytest.mark.parametrize(
    ("script", "problem"),
    [
        (None, "is not installed"),
        ("exit 1", "does not start"),
        ("echo 3.11", "is Python 3.11"),
        ("echo 3.16", "is Python 3.16"),
    ],
)
def test_a_release_is_not_built_with_an_unsuitable_python(tmp_path, script, problem):
    python = tmp_path / "python"
    if script:
        python.write_text(f"#!/bin/sh\n{script}\n")
        python.chmod(0o755)
    (tmp_path / "fusee-1-py3-none-any.whl").touch()
    paths = {"root": tmp_path / "root", "wheel_dir": tmp_path, "python": python}
    arguments = json.dumps(paths | {"installed": [], "keep": 3}, default=str)
    command = ["ansible", "localhost", "-m", "fusee.cluster.release", "-a", arguments]
    command += ["-e", f"ansible_python_interpreter={sys.executable}"]

    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )

    assert done.returncode != 0
    assert f"Fusee needs Python 3.15, but {python} {problem}. Install it" in done.stdout
    assert not paths["root"].exists()


def test_the_modules_have_only_syntax_that_the_hosts_python_knows():
    files = [*PLUGINS.glob("modules/*.py"), *PLUGINS.glob("module_utils/*.py")]

    assert files
    for file in files:
        ast.parse(file.read_text(), file, feature_version=DEBIAN_12_PYTHON)
