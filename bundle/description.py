"""A hook for hatchling, which makes the README the description of the Python package.

PyPI cannot follow a relative link, so each one leads to the release's tag in the repository.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

from hatchling.metadata.plugin.interface import MetadataHookInterface

_CODE_OR_RELATIVE_LINK = re.compile(
    r"```.*?```|`[^`\n]+`|\]\((?![a-z]+:|#)(?P<path>[^)\s]+)\)", re.DOTALL
)
_IMAGES = (".svg", ".png", ".gif", ".jpg")


def with_absolute_links(text: str, repository: str, tag: str) -> str:
    """Return Markdown whose links have the form that GitHub and GitLab serve."""

    def absolute(match: re.Match[str]) -> str:
        if (path := match["path"]) is None:
            return match[0]
        return f"]({repository}/{'raw' if path.endswith(_IMAGES) else 'blob'}/{tag}/{path})"

    return _CODE_OR_RELATIVE_LINK.sub(absolute, text)


class DescriptionHook(MetadataHookInterface):
    """Sets the field `readme`."""

    def update(self, metadata: dict[str, Any]) -> None:
        readme = Path(self.root, "README.md").read_text(encoding="utf-8")
        text = with_absolute_links(readme, metadata["urls"]["Source"], f"v{metadata['version']}")
        metadata["readme"] = {"content-type": "text/markdown", "text": text}
