"""A MkDocs hook that writes `llms.txt` (see llmstxt.org), and one guide for each language.

A guide joins the pages of the navigation's sections in `GUIDE_SECTIONS`, and keeps only the tabs of
its language. The site also gets the Markdown of every page, to which these files link.
"""

import posixpath
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, cast

from docs.tabs import LANGUAGES, TAB, TABS

GUIDE_SECTIONS = ("Start", "Build")
OPTIONAL_SECTIONS = ("Contribute",)
"""llms.txt lists these under the heading "Optional", which a reader with little room skips."""
CODE = re.compile(r"(?ms)(^ *```.*?^ *```$|`[^`\n]+`)")
LINK_TARGET = re.compile(r"(?<=\]\()([^)#:\s]*)(?=[)#])")
HEADING = re.compile(r"(?m)^(?=#+ )")
DIRECTIVE = re.compile(r"(?m)^::: ")
"""A page with this line gets its text from docstrings, so only its HTML is of use."""

Sections = dict[str, list[str]]
"""The paths of the pages in each top section of the navigation."""


def on_files(files: Any, config: Mapping[str, Any]) -> None:
    """Write the files, before MkDocs builds the pages."""
    pages = {file.src_uri: file.content_string for file in files.documentation_pages()}
    texts = render(config["site_name"], config["site_description"], config["nav"], pages)
    for name, text in texts.items():
        path = Path(config["site_dir"], name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")


def render(name: str, summary: str, nav: list[Any], pages: Mapping[str, str]) -> dict[str, str]:
    """Return the text of each file by its path in the site."""
    sections = {title: list(_paths_in(part)) for entry in nav for title, part in entry.items()}
    taught = [path for title in GUIDE_SECTIONS for path in sections[title]]
    with_tabs = {path: pages[path] for path in taught if TABS.search(pages[path])}
    guides = {_guide_path(one): _guide(name, one, with_tabs) for one in LANGUAGES}
    return {**pages, **guides, "llms.txt": _index(name, summary, sections, pages)}


def _paths_in(entry: Any) -> Iterator[str]:
    if isinstance(entry, str):
        yield entry
    else:
        parts = cast("dict[str, Any]", entry).values() if isinstance(entry, dict) else entry
        for part in parts:
            yield from _paths_in(part)


def _guide_path(language: str) -> str:
    return f"llms-{language.lower()}.txt"


def _index(name: str, summary: str, sections: Sections, pages: Mapping[str, str]) -> str:
    lists = {
        "Guides": [
            f"- [{name} in {one}]({_guide_path(one)}): the quickstart and each task, with code"
            for one in LANGUAGES
        ]
    }
    for title in sorted(sections, key=lambda title: title in OPTIONAL_SECTIONS):
        links = lists.setdefault("Optional" if title in OPTIONAL_SECTIONS else title, [])
        links += [_link(path, pages[path]) for path in sections[title]]
    parts = [f"# {name}", f"> {summary}", "To write a workflow, read the guide of your language."]
    parts += [f"## {title}\n\n" + "\n".join(links) for title, links in lists.items()]
    return "\n\n".join(parts) + "\n"


def _link(path: str, page: str) -> str:
    title = next(line for line in page.splitlines() if line.startswith("# "))
    target = path.removesuffix(".md") + ".html" if DIRECTIVE.search(page) else path
    return f"- [{title.removeprefix('# ')}]({target})"


def _guide(name: str, language: str, pages: Mapping[str, str]) -> str:
    parts = [f"# {name} in {language}\n", "[llms.txt](llms.txt) lists the rest of the manual.\n"]
    parts += [_chapter(path, page, language) for path, page in pages.items()]
    return re.sub(r"\n{4,}", "\n\n\n", "\n".join(parts))


def _chapter(path: str, page: str, language: str) -> str:
    """Return a page in one language, one heading level lower, with links from the site's root."""
    page = TABS.sub(lambda tabs: dict(TAB.findall(tabs["body"]))[language].strip(), page)
    others = "|".join(one for one in LANGUAGES if one != language)
    page = re.sub(rf"(?m)^\| (?:{others})(?:, (?:{others}))* \|.*\n", "", page)

    def from_root(target: re.Match[str]) -> str:
        joined = posixpath.join(posixpath.dirname(path), target[0])
        return posixpath.normpath(joined) if target[0] else path

    parts = CODE.split(page)
    parts[::2] = [HEADING.sub("#", LINK_TARGET.sub(from_root, prose)) for prose in parts[::2]]
    return "".join(parts)
