"""A MkDocs hook that gives each file of the site the path that it has in the repository.

MkDocs reads one folder, but the manual also links to the README, the examples and the alert rules.
With the repository's layout, the same relative links work in the site and in a source browser.
"""

import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files

from docs.tabs import ROOT, for_site

RELATIVE_LINK = re.compile(r"\]\(([^)#:\s]+)[)#]")


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Replace the files that MkDocs found in `docs/`, and keep those of the theme."""
    theme = [file for file in files if file.src_dir != config.docs_dir]
    manual = [
        File(str(path.relative_to(ROOT)), str(ROOT), config.site_dir, config.use_directory_urls)
        for path in sorted(_manual_files())
    ]
    return Files([*theme, *manual])


def on_page_markdown(markdown: str, **_: object) -> str:
    """Show the languages of an example as tabs."""
    return for_site(markdown)


def _manual_files() -> set[Path]:
    """Return the pages of the manual and every file that their links reach."""
    pending = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), ROOT / "docs/site.css"]
    found: set[Path] = set()
    while pending:
        path = pending.pop().resolve()
        if path in found or not path.is_file():  # MkDocs reports a link to a missing file.
            continue
        found.add(path)
        if path.suffix == ".md":
            links = RELATIVE_LINK.findall(path.read_text(encoding="utf-8"))
            pending += [path.parent / link for link in links]
    return found
