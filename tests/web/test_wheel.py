"""The wheel has the web UI's templates and static files."""

from __future__ import annotations

from pathlib import Path
from zipfile import ZipFile

import pytest

ROOT = Path(__file__).parents[2]


def test_the_wheel_has_the_templates_and_the_static_files(tmp_path):
    wheel = pytest.importorskip("hatchling.builders.wheel")
    ui = ROOT / "fusee/web/ui"
    files = [*ui.glob("templates/*"), *ui.glob("static/*")]

    (built,) = wheel.WheelBuilder(str(ROOT)).build(directory=str(tmp_path), versions=["standard"])

    assert {path.suffix for path in files} == {".html", ".css", ".js", ".svg"}
    with ZipFile(built) as archive:
        assert {path.relative_to(ROOT).as_posix() for path in files} <= set(archive.namelist())
