"""The metrics of an engine's backup. An engine without one reports only whether it is paused."""

from collections.abc import Callable

from fusee.admin.metrics.replica import Metric, Read, Samples
lazy from fusee.admin.health.checks import Vitals
lazy from fusee.base.measurements import ArchiveMeasurements


def _number(read: Callable[[ArchiveMeasurements], float | None]) -> Read:
    return lambda vitals: {} if vitals.archive is None else {(): read(vitals.archive)}


def _failures(vitals: Vitals) -> Samples:
    if vitals.archive is None:
        return {}
    return {(operation,): count for operation, count in vitals.archive.failures.items()}


ARCHIVE_METRICS = (
    Metric(
        "fusee_backup_lag_seconds",
        "Age of the oldest committed batch that is not in the object store. Primary only.",
        _number(lambda archive: archive.lag_s),
    ),
    Metric(
        "fusee_backup_archived_op",
        "The last batch that is known to be in the object store.",
        _number(lambda archive: archive.archived_op),
    ),
    Metric(
        "fusee_backup_last_success_timestamp_seconds",
        "Unix time of this replica's last completed upload.",
        _number(lambda archive: archive.last_success_s),
    ),
    Metric(
        "fusee_backup_base_timestamp_seconds",
        "Unix time at which the newest base was begun.",
        _number(lambda archive: archive.base_s),
    ),
    Metric(
        "fusee_backup_start_timestamp_seconds",
        "Unix time at which this group's backup was first begun.",
        _number(lambda archive: archive.created_s),
    ),
    Metric(
        "fusee_backup_verified_timestamp_seconds",
        "Unix time of the last successful verification of the backup; 0 if there was none.",
        _number(lambda archive: archive.verified_s),
    ),
    Metric(
        "fusee_backup_gaps",
        "Periods within the retention that cannot be restored.",
        _number(lambda archive: archive.gaps),
    ),
    Metric(
        "fusee_backup_uploaded_bytes_total",
        "Bytes of batches and bases that this replica has uploaded.",
        _number(lambda archive: archive.uploaded_bytes),
    ),
    Metric(
        "fusee_backup_failures_total",
        "Failed attempts to read or write the backup, after retries.",
        _failures,
        ("operation",),
    ),
    Metric(
        "fusee_restore_paused",
        "1 while a restored engine waits for an operator to resume it. Primary only.",
        lambda vitals: {(): vitals.is_paused if vitals.leads else None},
    ),
)
