"""Each language's public API is compared with the previous release's by a tool of that language.

`.ci/run api-LANGUAGE` installs the tool, and runs `LANGUAGE_checks.py`.
"""

import os
import re

from tests.support.release import ROOT


def tool(variable):
    """Return the path of a tool, which the stage has installed."""
    assert variable in os.environ, f"run this file by its stage, which sets {variable}"
    return os.environ[variable]


def unlisted(differences, listed):
    """Return the differences that the changelog does not list, and the entries without a use.

    `listed` maps a pattern of differences to words of their entry in the changelog's first section.
    """
    section = (ROOT / "CHANGELOG.md").read_text().split("\n## ")[1]
    used = {one: [key for key in listed if re.search(key, one)] for one in sorted(differences)}
    return [
        *(one for one, keys in used.items() if not keys),
        *(f"not in the changelog: {words}" for words in listed.values() if words not in section),
        *(f"no difference: {key}" for key in listed if not any(key in k for k in used.values())),
    ]
