"""Recorded schedules replay with today's code, and without computing any time again (SC-3)."""

from __future__ import annotations

import tarfile

import pytest

from fusee.testing import Replayer
from tests.compat.schedule_journals import FIXTURE, job


@pytest.mark.real
def test_version_1_replays_without_cronsim_and_time_zones(tmp_path, monkeypatch):
    with tarfile.open(FIXTURE) as archive:
        archive.extractall(tmp_path, filter="data")
    for module in ("cronsim", "tzdata"):
        (tmp_path / f"{module}.py").write_text("raise RuntimeError('a replay must not need this')")
    monkeypatch.syspath_prepend(tmp_path)  # The replayer's process gets this path.
    monkeypatch.setenv("PYTHONTZPATH", "")

    replays = Replayer([job], hash_seeds=1).replay_dir(tmp_path / "journals")

    assert (replays.different, replays.without_code) == ({}, ())
    assert replays.same > 300
