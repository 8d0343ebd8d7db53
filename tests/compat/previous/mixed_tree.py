"""A tree with the tests, the manual and the examples of the previous release, and present code."""

import os
import re
import shutil
import subprocess
from contextlib import suppress
from fnmatch import fnmatchcase

from bundle.names import NAMES, PLACEHOLDERS
from bundle.replacements import KEPT, rules
from tests.compat.previous.exclusions import exclusions_in, unmatched
from tests.compat.trees import copy_present, run
from tests.support.release import PREVIOUS_RELEASE, ROOT, unpack_release

RENAMED = {
    "dc66346a": {
        r"(?<=store\.)shelf\.distrust": "transfer.mark_damaged",
        r"(?<=store\.)shelf": "transfer",
        "Distrust": "MarkDamaged",
        "Ruined": "Damaged",
        "on_ruined": "on_damaged",
        "report_store_lost": "report_store_damaged",
    }
}
"""Private names that have changed since a release. Its tests reach them through its simulator."""


def rename_release(root, names):
    """Give a release from before `make rename` the names under which its tests find the SDKs."""
    if names.are_placeholders or PLACEHOLDERS.go not in (root / "go/go.mod").read_text():
        return
    replacements = rules(names)
    for path in root.rglob("*"):
        name = path.relative_to(root).as_posix()
        is_kept = path.is_symlink() or any(fnmatchcase(name, f"{one}*") for one in KEPT)
        if path.is_file() and not is_kept:
            with suppress(UnicodeDecodeError):
                text = path.read_bytes().decode()
                for rule in replacements:
                    text = rule.apply(name, text)
                path.write_bytes(text.encode())


def follow_moves(root):
    """Let the release's tests find the private modules and names that have moved since."""
    command = "git", "diff", "-M", "--name-status", "--diff-filter=R", PREVIOUS_RELEASE, "fusee"
    renamed = subprocess.check_output(command, cwd=ROOT, text=True).replace("/", ".")
    moves = dict(re.findall(r"\t(\S+)\.py\t(\S+)\.py$", renamed, re.MULTILINE))
    imports = re.compile(r"\bfusee(?:\.\w+)+")

    def present(name):
        old = next((one for one in moves if f"{name[0]}.".startswith(f"{one}.")), None)
        return name[0].replace(old, moves[old], 1) if old else name[0]

    for path in root.rglob("*.py"):
        text = imports.sub(present, path.read_text())
        for old, new in RENAMED.get(PREVIOUS_RELEASE, {}).items():
            text = re.sub(rf"\b{old}\b", new, text)
        path.write_text(text)


class MixedTree:
    """The release's tree, in which the Python package and some more paths are the present ones.

    Args:
        root: An empty directory.
        tests: The folder that has the tests to run.
        product: The paths to replace, as git's pathspecs.
    """

    def __init__(self, root, tests, *product):
        self.root = unpack_release(root, PREVIOUS_RELEASE, ".")
        self.exclusions = exclusions_in(tests)
        assert unmatched(self.exclusions, root) == []
        rename_release(root, NAMES)
        released = unpack_release(root / "replaced", PREVIOUS_RELEASE, *product)
        for path in released.rglob("*"):
            if path.is_file():
                (root / path.relative_to(released)).unlink()
        shutil.rmtree(released)
        shutil.rmtree(root / "fusee")
        follow_moves(root)
        copy_present(root, "fusee", *product)
        (root / ".venv").symlink_to(ROOT / ".venv")

    @property
    def excluded_files(self):
        return [self.root / one.path for one in self.exclusions if one.test is None]

    @property
    def excluded_tests(self):
        return [one for one in self.exclusions if one.test is not None]

    def run(self, folder, *command, **variables):
        """Run tests, and return their exit code and output. Python imports from this tree."""
        done = run(self.root / folder, *command, PYTHONPATH=os.fspath(self.root), **variables)
        return done.returncode, done.stdout + done.stderr

    def check(self, outcome, passed, at_least):
        """Require that all tests have passed, and that the exclusions have left enough of them.

        Args:
            outcome: What `run` has returned.
            passed: A pattern for a passed test, or with a group for a number of them.
            at_least: The least number of tests.
        """
        code, output = outcome
        assert code == 0, output[-30_000:]
        found = re.findall(passed, output, re.MULTILINE)
        count = sum(int(one) if one.isdigit() else 1 for one in found)
        print(f"{count} tests of {PREVIOUS_RELEASE} passed, with {len(self.exclusions)} exclusions")
        assert count >= at_least, output[-30_000:]
