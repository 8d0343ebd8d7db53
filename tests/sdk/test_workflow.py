"""Which functions and options `@workflow` accepts."""

from __future__ import annotations

from datetime import timedelta

import pytest

from fusee import Context, workflow


@pytest.mark.parametrize(
    ("retention", "seconds"),
    [("7d", 604_800), (timedelta(hours=1), 3600), (99.5, 100), (0, 60), (None, 0)],
)
def test_a_run_is_kept_for_whole_seconds_at_least_a_minute_and_none_is_for_ever(
    retention: str | timedelta | float | None, seconds: int
) -> None:
    @workflow(retention=retention)
    async def work(ctx: Context) -> None: ...

    assert work.retention_s == seconds


def test_a_run_is_kept_for_a_week_unless_its_workflow_says_otherwise() -> None:
    @workflow
    async def work(ctx: Context) -> None: ...

    assert work.retention_s == 7 * 86_400
