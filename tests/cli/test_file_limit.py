"""A server raises its limit on open files as far as the system lets it."""

from __future__ import annotations

import resource

import pytest

from fusee.cli.server import raise_file_limit

UNLIMITED = resource.RLIM_INFINITY


@pytest.mark.parametrize(
    ("soft", "hard", "accepted", "expected"),
    [
        (1_024, 524_288, 524_288, 524_288),
        (256, UNLIMITED, 122_880, 65_536),
        (256, UNLIMITED, 10_240, 10_240),
        (20_000, UNLIMITED, 24_576, 20_000),
        (256, UNLIMITED, 256, 256),
    ],
)
def test_the_limit_rises_to_what_the_system_accepts(monkeypatch, soft, hard, accepted, expected):
    limits = [(soft, hard)]

    def set_like_macos(kind, wanted):
        if wanted[0] == UNLIMITED or wanted[0] > accepted:
            raise ValueError("current limit exceeds maximum limit")
        limits.append(wanted)

    monkeypatch.setattr(resource, "getrlimit", lambda kind: limits[-1])
    monkeypatch.setattr(resource, "setrlimit", set_like_macos)

    raise_file_limit()

    assert limits[-1] == (expected, hard)
