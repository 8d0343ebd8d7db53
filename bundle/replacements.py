"""Says where the placeholder names stand.

The word "fusee" also names the command, the imported packages and parts of stored formats, which
all stay. So a rule matches that word only in the files and the contexts where it names a package.
"""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, NamedTuple

from bundle.tools import ROOT, run

if TYPE_CHECKING:
    from bundle.names import Names

KEPT = (
    # These describe the placeholders.
    *(
        "bundle/names.py",
        "bundle/replacements.py",
        "docs/contribute/releasing.md",
        "tests/bundle/test_*",
    ),
    # These describe earlier releases, or are built with one.
    *("CHANGELOG.md", "tests/compat/", "go/testdata/release/"),
)
"""The files that keep their text. Each is a pattern for the start of a path."""

_VERSION = r"-(?:linux-(?:x64|arm64|CPU)-)?(?:[\d.]+|\*|VERSION|\{\w+\})"
_IMPORT = r"""((?:from |import |(?:import|require|meta\.resolve|load|urlOf|meta\.url\))\()["'])"""
_COLLECTION = "ansible/* cluster/lab/* *.md"


class Rule(NamedTuple):
    """Replaces a pattern with a name, and keeps the pattern's group before it, if it has one."""

    files: str
    pattern: str
    name: str

    def apply(self, path: str, text: str) -> str:
        if not any(fnmatchcase(path, one) for one in self.files.split()):
            return text
        return re.sub(self.pattern, lambda match: "".join(match.groups()) + self.name, text)


def rules(names: Names) -> list[Rule]:
    """Return the rules in an order in which none matches the result of an earlier one."""
    return [
        Rule("pyproject.toml", r'(\nname = ")fusee(?=")', names.pypi),
        Rule("*", r"[Ff]usee(?=\[[a-z,-]+\])", names.pypi),
        Rule(".ci/floors", r"fusee(?=\[)", names.pypi),
        Rule("*", rf"fusee(?={_VERSION}(?:-py3-none-any)?\.whl)", names.wheel),
        Rule("ansible/plugins/*/sources.py", r"(\\s\*)fusee", names.pypi),
        Rule("ansible/plugins/*/sources.py", 'fusee(?=" not in projects)', names.wheel),
        Rule("ansible/plugins/modules/release.py", r'(startswith\(")fusee', names.wheel),
        Rule("ansible/tests/*", "(several wheels of )fusee", names.wheel),
        Rule("*", "@fusee/", f"{names.npm}-"),
        Rule("*", rf"""{_IMPORT}fusee(?=(?:/testing|/ai)?["'])""", names.npm),
        Rule("*/package*.json */tsconfig*.json", '(")fusee(?=(?:/testing|/ai)?")', names.npm),
        Rule("*.md", '(`")fusee(?=/ai")', names.npm),
        Rule("*", r"(node_modules/|npm uninstall |npm package `)fusee(?![\w-])", names.npm),
        Rule("typescript/* docs/*/typescript* docs/guide/*", "(`)fusee(?=/testing`)", names.npm),
        Rule("docs/*/typescript*", "(from `|leave `)fusee(?=`)", names.npm),
        Rule("*", rf"fusee(?={_VERSION}\.tgz)", names.tarball),
        Rule("rust/Cargo.toml", r'(\[package\]\nname = ")fusee', names.crate),
        Rule("*/Cargo.lock", '(")fusee(?=")', names.crate),
        Rule("*", r"(\s)fusee(?= = \{ path)", names.crate),
        Rule("*", "(cargo doc -p )fusee", names.crate),
        Rule("*", rf"fusee(?={_VERSION}\.crate)", names.crate),
        Rule("*.md", "(cargo add --path vendor/)fusee", names.crate),
        Rule("ansible/galaxy.yml", "(namespace: )fusee", names.galaxy),
        Rule(_COLLECTION, r"fusee(?=\.cluster\b|-cluster-\*)", names.galaxy),
        Rule(_COLLECTION, "(ansible_collections/)fusee", names.galaxy),
        Rule("*/Chart.yaml", r"(\nname: )fusee", names.chart),
        Rule("*", r"invalid\.fusee", names.maven),
        Rule("*", r"(/)invalid/fusee", names.maven.replace(".", "/")),
        Rule("*", r"https://fusee\.invalid/repository", names.repository),
        Rule("*", r"fusee\.invalid(?:/fusee)?", names.go),
        Rule("*", "The Fusee (?:authors|project)", names.authors),
    ]


def read_texts() -> dict[str, str]:
    """Return the tracked text files that the rules apply to, by their paths."""
    excluded = (f":!{pattern}*" for pattern in KEPT)
    listed = run("git", "grep", "-Ilzi", "fusee", "--", *excluded, cwd=ROOT)
    return {path: (ROOT / path).read_bytes().decode() for path in listed.split("\0")[:-1]}


def plan(names: Names) -> dict[str, str]:
    """Return the new text of each file that changes."""
    before = after = read_texts()
    for rule in rules(names):
        after = {path: rule.apply(path, text) for path, text in after.items()}
    return {path: text for path, text in after.items() if text != before[path]}
