"""Copies the code of `examples/manual/` into the pages, with one tab for each language.

A program marks a region with the comments `begin PAGE/TASK` and `end PAGE/TASK`. A page asks for it
with the lines `<!-- tabs PAGE/TASK -->` and `<!-- end tabs -->`. The page holds the code itself, in
`<details>` elements, so that a git host can show it. `site_files.py` turns those into tabs.
"""

import argparse
import os
import re
import sys
import textwrap
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
LANGUAGES = {"Python": ".py", "TypeScript": ".ts", "Go": ".go", "Java": ".java", "Rust": ".rs"}
BUILD_FOLDERS = {"node_modules", "target", "build", "dist"}
MARKER = re.compile(r"\s*(?:#|//) (begin|end) ([\w-]+/[\w-]+)")
TABS = re.compile(r"(?ms)^<!-- tabs(?: (?P<name>\S+))? -->\n(?P<body>.*?)^<!-- end tabs -->")
"""A page writes its own content into tabs that have no name."""
TAB = re.compile(r"<details(?: open)?><summary>(.*?)</summary>\n\n(.*?)\n</details>\n", re.S)

Regions = dict[str, dict[str, str]]
"""The code of each region, by its name and its language."""


def find_regions(source: str) -> list[tuple[str, str]]:
    """Return the name and the code of each region. Regions may overlap."""
    found: list[tuple[str, str]] = []
    begun: dict[str, list[str]] = {}
    for line in source.splitlines():
        if not (marker := MARKER.fullmatch(line)):
            for lines in begun.values():
                lines.append(line)
        elif (marker[1] == "begin") == (marker[2] in begun):
            raise ValueError(f"the markers of {marker[2]} must alternate between begin and end")
        elif marker[1] == "begin":
            begun[marker[2]] = []
        else:
            found.append((marker[2], textwrap.dedent("\n".join(begun.pop(marker[2]))).strip("\n")))
    if begun:
        raise ValueError(f"add the end marker of {', '.join(begun)}")
    return found


def read_regions() -> Regions:
    """Read all programs, and join the regions that share a name."""
    regions: Regions = {}
    for language in LANGUAGES:
        gap = "\n\n\n" if language == "Python" else "\n\n"
        for path in _sources(language):
            for name, code in find_regions(path.read_text(encoding="utf-8")):
                tabs = regions.setdefault(name, {})
                joined = tabs.get(language, "") + gap + code
                tabs[language] = re.sub(r"\n{3,}", gap, joined).lstrip("\n")
    return regions


def _sources(language: str) -> list[Path]:
    paths: list[Path] = []
    for folder, subfolders, names in os.walk(ROOT / "examples/manual" / language.lower()):
        subfolders[:] = set(subfolders) - BUILD_FOLDERS
        paths += [Path(folder, name) for name in names if name.endswith(LANGUAGES[language])]
    return sorted(paths)


def find_missing(regions: Regions) -> list[str]:
    """Return a line for each region that a language lacks."""
    return [
        f"{language} lacks {name}"
        for language in LANGUAGES
        for name, tabs in regions.items()
        if language not in tabs
    ]


def fill(page: str, regions: Regions) -> str:
    """Return the text of a page with the current code in its tabs."""

    def render(tabs: re.Match[str]) -> str:
        if not (name := tabs["name"]):
            return tabs[0]
        body = "".join(
            f"<details{' open' if language == 'Python' else ''}><summary>{language}</summary>\n\n"
            f"```{language.lower()}\n{code}\n```\n\n</details>\n"
            for language, code in regions[name].items()
        )
        return f"<!-- tabs {name} -->\n{body}<!-- end tabs -->"

    return TABS.sub(render, page)


def for_site(page: str) -> str:
    """Return the text of a page with its tabs in the syntax of the site's tab extension."""

    def render(tabs: re.Match[str]) -> str:
        return "\n".join(
            f'=== "{label}"\n\n{textwrap.indent(content, "    ")}'
            for label, content in TAB.findall(tabs["body"])
        )

    return TABS.sub(render, page)


def main() -> None:
    """Update the pages, and fail if a language lacks a region."""
    parser = argparse.ArgumentParser(description="Copy the code of examples/manual into the pages.")
    parser.add_argument("--missing", action="store_true", help="only list the missing regions")
    regions = read_regions()
    if not parser.parse_args().missing:
        for path in ROOT.glob("docs/**/*.md"):
            page = path.read_text(encoding="utf-8")
            if (filled := fill(page, regions)) != page:
                path.write_text(filled, encoding="utf-8")
    sys.exit("\n".join(find_missing(regions)) or None)


if __name__ == "__main__":
    main()
