"""Replaces the placeholder names of the packages with yours (docs/contribute/releasing.md)."""

from __future__ import annotations

import argparse
import re
import sys
from pathlib import Path

from bundle.names import NAMES, PLACEHOLDERS, Names
from bundle.replacements import plan
from bundle.tools import ROOT, BuildFailed, require_commit, require_tools, run

_ADDRESS = r"([a-z0-9]+(-+[a-z0-9]+)*\.)+[a-z]{2,}(/[A-Za-z0-9]([\w.-]*\w)?)"
_WORDS = "[a-z][a-z0-9]*(-[a-z0-9]+)*"
_OPTIONS = {
    "repository": (
        rf"https://{_ADDRESS}+(?<!\.git)",
        "the repository's page, without a port or .git, such as https://example.com/acme/fusee",
    ),
    "pypi": (_WORDS, "the name on PyPI in lower case, such as acme-fusee"),
    "npm": (f"(@{_WORDS}/)?{_WORDS}", "the name on npm in lower case, such as @acme/fusee"),
    "maven": (r"[a-z]+(\.[a-z0-9][a-z0-9_-]*)+", "the Maven group, such as com.example.acme"),
    "crate": (f"(?=.{{,64}}$){_WORDS}", "the crate's name in lower case, such as acme-fusee"),
    "go": (f"{_ADDRESS}*/go", "the Go module's path, which ends with its folder, /go"),
    "authors": (
        r"(?u:[^\W\d_][\w .,-]*[\w.])",
        "the copyright holder, in letters, digits, spaces, dots, commas and hyphens",
    ),
    "galaxy": ("[a-z](_?[a-z0-9]){2,}", "the Ansible collection's namespace, such as acme"),
    "chart": (_WORDS, "the Helm chart's name in lower case, such as acme-fusee"),
}
"""The pattern and the description of each name. No valid name needs quoting in any manifest."""
_OPTIONAL = ("go", "authors", "galaxy", "chart")
_BIOME = ROOT / "typescript/node_modules/.bin/biome"
_UNPUBLISHED = r"(Fusee|bundle) is not (published|on PyPI|on npm|in Rust)|`\.invalid`"


def parse(arguments: list[str]) -> Names:
    """Return the names on a command line, or exit with an error for each invalid one."""
    parser = argparse.ArgumentParser(prog="make rename ARGS=...", description=__doc__)
    for option, (_, meaning) in _OPTIONS.items():
        parser.add_argument(f"--{option}", required=option not in _OPTIONAL, help=meaning)
    options = vars(parser.parse_args(arguments))
    given = {option: name for option, name in options.items() if name is not None}
    errors: list[str] = []
    for option, name in given.items():
        pattern, meaning = _OPTIONS[option]
        if not re.fullmatch(pattern, name, re.ASCII) or re.search(r"\.invalid/|^invalid\.", name):
            errors.append(f"--{option} cannot be {name!r}; give {meaning}")
    if errors:
        parser.error("\n".join(errors))
    given.setdefault("go", f"{given['repository'].removeprefix('https://')}/go")
    return PLACEHOLDERS._replace(**given)


def rename(names: Names) -> int:
    """Change the clone's files, and return their number. After a failure, none has changed."""
    if not NAMES.are_placeholders:
        raise BuildFailed("this clone has its names already; revert that change first")
    require_tools(["git", "gofmt", "cargo"])
    require_commit()
    changes = plan(names)
    try:
        for path, text in changes.items():
            (ROOT / path).write_bytes(text.encode())
        _format([Path(path) for path in changes])
    except BaseException:
        run("git", "restore", ".", cwd=ROOT)  # The clone had no changes of the user.
        raise
    return len(changes)


def _format(changed: list[Path]) -> None:
    """Run the formatters, because a name changes the length of lines and the order of imports."""
    run("gofmt", "-w", *(path for path in changed if path.suffix == ".go"), cwd=ROOT)
    python = [path for path in changed if path.suffix == ".py"]
    run(sys.executable, "-m", "ruff", "format", *python, cwd=ROOT)
    # The formatter cannot split a string that has become too long.
    run(sys.executable, "-m", "ruff", "check", "--select=E501", "--add-noqa", *python, cwd=ROOT)
    for settings in run("git", "ls-files", "*/biome.json", cwd=ROOT).splitlines():
        run(_BIOME, "check", "--write", "--linter-enabled=false", cwd=(ROOT / settings).parent)
    for path in changed:
        if path.name == "Cargo.lock":
            run("cargo", "update", "--workspace", cwd=ROOT / path.parent)
    run(sys.executable, "-m", "docs.tabs", cwd=ROOT)


def main() -> None:
    """Rename, and list the sentences that only the owner can bring up to date."""
    try:
        count = rename(parse(sys.argv[1:]))
    except BuildFailed as error:
        sys.exit(f"cannot rename the packages: {error}")
    print(f"Changed {count} files. Review and commit them.")
    print("Some texts say that Fusee is not published. To list them when you publish it:")
    print(f"    git grep -nE '{_UNPUBLISHED}'")


if __name__ == "__main__":
    main()
