"""The names under which the packages are published."""

from __future__ import annotations

import json
import re
import tomllib
from typing import NamedTuple

from bundle.tools import ROOT


class Names(NamedTuple):
    """One name for each registry. None of them is part of a stored format."""

    repository: str
    authors: str
    pypi: str
    npm: str
    go: str
    maven: str
    crate: str
    galaxy: str
    chart: str

    @property
    def are_placeholders(self) -> bool:
        return self.repository == PLACEHOLDERS.repository

    @property
    def wheel(self) -> str:
        """The start of the Python package's file names."""
        return self.pypi.replace("-", "_")

    @property
    def tarball(self) -> str:
        """The start of the npm packages' file names."""
        return self.npm.removeprefix("@").replace("/", "-")


PLACEHOLDERS = Names(
    repository="https://fusee.invalid/repository",
    authors="The Fusee authors",
    pypi="fusee",
    npm="fusee",
    go="fusee.invalid/fusee",
    maven="invalid.fusee",
    crate="fusee",
    galaxy="fusee",
    chart="fusee",
)


def _read_manifests() -> Names:
    def first(path: str, pattern: str) -> str:
        return str(re.findall(pattern, (ROOT / path).read_text(encoding="utf-8"), re.MULTILINE)[0])

    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    return Names(
        repository=project["urls"]["Source"],
        authors=project["authors"][0]["name"],
        pypi=project["name"],
        npm=json.loads((ROOT / "typescript/package.json").read_bytes())["name"],
        go=first("go/go.mod", r"^module (\S+)"),
        maven=first("java/pom.xml", "<groupId>(.+?)<"),
        crate=first("rust/Cargo.toml", '^name = "(.+)"'),
        galaxy=first("ansible/galaxy.yml", r"^namespace: (\S+)"),
        chart=first("cluster/deploy/helm/fusee/Chart.yaml", r"^name: (\S+)"),
    )


NAMES = _read_manifests()
"""The names in this clone."""
