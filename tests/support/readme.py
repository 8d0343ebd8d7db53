"""The workflow and the commands that the README shows."""

import re

from tests.support.children import ROOT


def program() -> str:
    (code,) = re.findall(r"(?s)```python\n(.*?)```", (ROOT / "README.md").read_text())
    return code


def commands() -> list[str]:
    """Return the commands that run the engine, start the order and show it."""
    return re.findall(r"(?m)^    (fusee .*?)(?: +#.*)?$", (ROOT / "README.md").read_text())
