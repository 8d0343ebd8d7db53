"""Delete the results of transactional steps that no engine can ask for again (DB-8).

A pause or a hold can last any time, so the age of a row decides nothing. A row is first marked
when the engine reports that its key is unused. It is deleted at a later check, if the key is still
unused and no backup reaches back to before the mark.
"""

from collections.abc import Sequence

from fusee.integrations.steps import CHECK_S
lazy from fusee.api.archive_report import ArchiveReport
lazy from fusee.integrations.connection import Driver

CHECKED_ROWS_MAX = 100

_FIND_DUE = f"""
    SELECT step_key, unused_us FROM fusee_results
    WHERE namespace = :namespace AND check_us <= :now_us
    ORDER BY check_us LIMIT {CHECKED_ROWS_MAX}"""
_ROW = "namespace = :namespace AND step_key = :key"
_MARK = f"UPDATE fusee_results SET unused_us = :unused_us, check_us = :check_us WHERE {_ROW}"
_DELETE = f"DELETE FROM fusee_results WHERE {_ROW}"

Marks = tuple[int, int]
"""A row's `unused_us`, which is 0 while its key is in use, and its `check_us`."""


def run_of(key: str) -> tuple[str, int]:
    """Return the workflow ID and the ordinal in an idempotency key."""
    workflow_id, ordinal, _ = key.rsplit("/", 2)
    return workflow_id, int(ordinal)


def next_marks(
    is_in_use: bool, unused_us: int, now_us: int, keep_us: int, backup: ArchiveReport
) -> Marks | None:
    """Return what a check leaves in a row, or None if it deletes the row."""
    later_us = now_us + CHECK_S * 1_000_000
    if is_in_use:
        return 0, later_us
    # If the backup began after the mark, a restore may have brought the run back in between.
    if not unused_us or unused_us < backup.created_us:
        return now_us, now_us + keep_us
    if now_us < unused_us + keep_us:
        return unused_us, unused_us + keep_us
    return (unused_us, later_us) if backup.url and backup.oldest_us <= unused_us else None


async def find_due(driver: Driver, namespace: str, now_us: int) -> list[tuple[str, int]]:
    """Return the key and the `unused_us` of some rows whose check is due."""
    async with driver.begin_for_relay() as connection:
        found = await connection.execute(_FIND_DUE, namespace=namespace, now_us=now_us)
    return [(key, unused_us) for key, unused_us in found.rows]


async def write_marks(
    driver: Driver, namespace: str, checked: Sequence[tuple[str, Marks | None]]
) -> None:
    """Update or delete rows, in an order in which two relays cannot deadlock."""
    async with driver.begin_for_relay() as connection:
        for key, marks in sorted(checked, key=lambda row: row[0]):
            if marks is None:
                await connection.execute(_DELETE, namespace=namespace, key=key)
            else:
                times = {"unused_us": marks[0], "check_us": marks[1]}
                await connection.execute(_MARK, namespace=namespace, key=key, **times)
