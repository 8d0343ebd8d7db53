"""A MkDocs hook that redirects the old address of each page that `docs/moved.md` lists."""

import posixpath
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

ROW = re.compile(r"(?m)^\| `(\S+\.md)` \| \[.*?\]\((\S+\.md)\) \|$")
REDIRECT = """<!doctype html>
<meta charset="utf-8">
<title>This page has moved</title>
<script>location.replace("{target}" + location.hash)</script>
<noscript><meta http-equiv="refresh" content="0; url={target}"></noscript>
<a href="{target}">This page has moved.</a>
"""


def moved_pages() -> dict[str, str]:
    """Return the present path of each moved page by its old one, from the repository's root."""
    table = Path(__file__).with_name("moved.md").read_text(encoding="utf-8")
    return {f"docs/{old}": f"docs/{new}" for old, new in ROW.findall(table)}


def on_post_build(config: Mapping[str, Any]) -> None:
    """Write a page at each old address. It keeps the anchor of the link that led to it."""
    for old, new in moved_pages().items():
        target = posixpath.relpath(new, posixpath.dirname(old)).removesuffix(".md") + ".html"
        page = Path(config["site_dir"], old).with_suffix(".html")
        page.write_text(REDIRECT.format(target=target), encoding="utf-8")
