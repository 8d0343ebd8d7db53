"""Build the demo's images from the working tree: the shop, its later releases, and the customer."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

from cluster.kubernetes_lab.target import Target
from cluster.lab.cache import ROOT
from cluster.lab.shell import require, run

_SHOP = ROOT / "examples/shop"
_EDITS = {
    "2": ('"tea": 450', '"tea": 475'),
    "bad": ("price", "quote"),  # The journals of open orders have the step's old name.
    "broken": ("import json", "import missing_module"),
    "pool": ("@fusee.step(", '@fusee.step(pool="payments", '),
}
"""What each release replaces in the workflows of release 1."""


def build_all(target: Target, scratch: Path) -> None:
    """Build and push every image."""
    wheels = scratch / "wheels"
    run(sys.executable, "-m", "pip", "wheel", "--no-deps", "--wheel-dir", wheels, ROOT, _SHOP)
    target.build("1", _SHOP / "Dockerfile", wheels)
    for release, (old, new) in _EDITS.items():
        file = shutil.copytree(_SHOP, scratch / release / "shop") / "workflows.py"
        require(old in file.read_text(), f"the shop no longer has {old!r}; update {__name__}")
        file.write_text(file.read_text().replace(old, new))
    for package in ("cluster/lab", "cluster/kubernetes_lab"):
        shutil.copytree(ROOT / package, scratch / "customer" / package)
    dockerfile = scratch / "Dockerfile"
    dockerfile.write_text(f"FROM {target.image('1')}\nCOPY . /app\nENV PYTHONPATH=/app\n")
    for release in (*_EDITS, "customer"):
        target.build(release, dockerfile, scratch / release)
