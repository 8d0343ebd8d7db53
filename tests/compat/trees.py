"""Copies of the working tree that a check may build in and break, and commands that run in them."""

import shutil
import subprocess
import sys
from pathlib import Path

from tests.support import children
from tests.support.release import ROOT

HOST = Path(sys.executable).with_name("fusee")
CARGO_TARGET = ROOT / "build/compat-rust"
"""Builds of the copies share their dependencies here."""


def copy_present(directory, *pathspecs):
    """Copy the working tree's files that git does not ignore into a directory; return that.

    Each copy has a new modification time, so that no build tool takes it for an earlier one.
    """
    options = "-z", "--cached", "--others", "--exclude-standard"
    names = output_of(ROOT, "git", "ls-files", *options, "--", *pathspecs).split("\0")
    for name in names:
        if (ROOT / name).is_file():
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, directory / name)
    return directory


def plant(path, right, wrong):
    """Replace the one occurrence of a text in a copied file."""
    text = path.read_text()
    assert text.count(right) == 1, f"{path} has {right!r} {text.count(right)} times"
    path.write_text(text.replace(right, wrong))


def run(folder, *command, **variables):
    """Run a command to its end. An SDK that it starts finds this environment's host."""
    environment = children.environment(FUSEE_COMMAND=str(HOST), MAKEFLAGS="", **variables)
    return subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, check=False
    )


def output_of(folder, *command, **variables):
    """Run a command that must succeed, and return its standard output."""
    done = run(folder, *command, **variables)
    assert done.returncode == 0, done.stdout[-5000:] + done.stderr[-5000:]
    return done.stdout
