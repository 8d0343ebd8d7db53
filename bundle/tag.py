"""`python -m bundle.tag` gives the present commit the tags of a release. It pushes nothing."""

from __future__ import annotations

import argparse
import sys

from bundle import go
from bundle.tools import ROOT, BuildFailed, require_commit, run

TAGS = (go.VERSION, *(f"{folder}/{go.VERSION}" for folder in go.FOLDERS))
"""Go finds a module in a subfolder only through a tag that begins with that folder."""


def main() -> None:
    """Create the tags, unless one of them exists."""
    argparse.ArgumentParser(prog="make tag", description=__doc__).parse_args()
    try:
        require_commit()
        if taken := run("git", "tag", "--list", *TAGS, cwd=ROOT).split():
            raise BuildFailed(f"the clone already has {', '.join(taken)}; raise the version")
        for tag in TAGS:
            run("git", "tag", "--message", f"Fusee {go.VERSION}", tag, cwd=ROOT)
    except BuildFailed as error:
        sys.exit(f"cannot tag the release: {error}")
    print("to publish the tags: git push --atomic origin", *TAGS)


if __name__ == "__main__":
    main()
