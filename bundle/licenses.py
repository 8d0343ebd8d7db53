"""Writes the bundle's folder licenses/."""

from __future__ import annotations

import re
import shutil
from typing import TYPE_CHECKING, NamedTuple

from bundle.tools import BuildFailed

if TYPE_CHECKING:
    from pathlib import Path

LICENSE_FILE = re.compile("(un)?licen[sc]e|copying|copyright|notice|sboms", re.IGNORECASE)
_PUBLIC_DOMAIN = "blessing"
"""How SPDX names the terms of SQLite, whose package has no licence file."""

_INTRODUCTION = """\
This folder has the licence files of each component, as its package ships them. A file named
*.cyclonedx.json lists a package's Rust libraries, with their authors and licences. The folder
crates has the licence files of those libraries. If a crate offers the Apache License 2.0, and has
no such file or is not from Rust's registry, its folder has the standard text of that licence. The
same holds for Rust's standard library and the crates inside it.

The folder linked has the notices of other code that is compiled into a component. Each is that
code's own licence file, or else its copyright line with the standard text of its licence.

Except for glibc, the binaries are stripped of symbols, and the path of their installation is
replaced. Otherwise the components are unchanged. glibc/SOURCE.txt names the source code of glibc.
conda-forge's recipe of a package names its source code, and PyPI has that of each wheel but
Fusee's.
"""


class Component(NamedTuple):
    """A package that has files in the bundle."""

    name: str
    version: str
    license: str
    texts: list[Path]
    """The files and folders that state its licence."""
    root: Path | None = None
    """If this is given, each copy keeps its path below this folder."""


def write(folder: Path, components: dict[str, list[Component]]) -> None:
    """Copy the licences, and list the components under the name of their origin."""
    lines = [_INTRODUCTION]
    for origin, group in components.items():
        lines += [f"{origin}:"]
        for component in sorted(group, key=lambda one: (one.name.lower(), one.version)):
            # The bundle may have several copies of a library that is inside other components.
            is_inside = origin in ("crates", "linked")
            versioned = f"{origin}/{component.name}-{component.version}"
            _copy_texts(component, folder / (versioned if is_inside else component.name))
            lines += [f"  {component.name} {component.version}: {component.license}"]
        lines += [""]
    (folder / "README.txt").write_text("\n".join(lines))


def _copy_texts(component: Component, folder: Path) -> None:
    if not component.texts and component.license != _PUBLIC_DOMAIN:
        raise BuildFailed(f"{component.name} has no licence file, so the bundle cannot include it")
    for path in component.texts:
        place = folder / path.parent.relative_to(component.root or path.parent)
        place.mkdir(parents=True, exist_ok=True)
        if path.is_dir():
            shutil.copytree(path, place, dirs_exist_ok=True)
        else:
            shutil.copy(path, place)
