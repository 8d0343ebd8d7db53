"""Finds the notices of the statically linked code that linked.toml lists."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path
from typing import TYPE_CHECKING, Any

from bundle import crates
from bundle.licenses import Component
from bundle.tools import BuildFailed

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

_TABLES: dict[str, dict[str, Any]] = tomllib.loads(
    Path(__file__).with_suffix(".toml").read_text(encoding="utf-8")
)
PACKAGES = sorted(
    {one["package"] for table in _TABLES.values() for one in table.values() if "package" in one}
)
"""The packages of conda-forge that a build installs for their licence files."""


def require_tables(wheels: Iterable[str]) -> None:
    """Raise `BuildFailed` unless linked.toml says what the binaries of these wheels contain."""
    if unknown := sorted({name.lower() for name in wheels} - set(_TABLES)):
        advice = "read their source code, and list what they link in bundle/linked.toml"
        raise BuildFailed(f"these wheels have binaries: {', '.join(unknown)}; {advice}")


def components(texts_of_package: Callable[[str], list[Path]], scratch: Path) -> list[Component]:
    """Return a component for each entry, whose version names the component that contains it."""
    standard = crates.standard_texts()
    found: list[Component] = []
    for container, table in _TABLES.items():
        for name, entry in table.items():
            if "package" in entry:
                texts = texts_of_package(entry["package"])
            else:
                terms = re.sub(r"(?m)^Copyright .*<year>.*\n+", "", standard[entry["license"]])
                terms = re.sub("<(copyright holder|related entities)>", r"the \1", terms)
                holders = [f"Copyright (c) {holder}" for holder in entry.get("copyright", [])]
                texts = [scratch / f"LICENSE-{container}-{name}"]
                texts[0].write_text("\n\n".join([*holders, terms]), encoding="utf-8")
            found.append(Component(name, f"in-{container}", entry["license"], texts))
    return found
