"""Reading a scrape as Prometheus does. As a program it prints one that has every metric."""

from __future__ import annotations

import sys

from msgspec.structs import replace
from prometheus_client.parser import text_string_to_metric_families

from fusee.admin.health.checks import Certificate, Vitals
from fusee.admin.health.pages import page_of
from fusee.base.fleets import FleetInfo
from fusee.base.measurements import (
    ArchiveMeasurements,
    DiskUsage,
    LimitUsage,
    Measurements,
    OutboxUsage,
    PoolUsage,
    QueueUsage,
)
from fusee.base.store_usage import StoreUsage
from fusee.base.worker_report import WorkerInfo, WorkerReport
from tests.node.groups import Group
from tests.node.status_views import vitals


class Scrape:
    """The samples of one answer."""

    def __init__(self, text: str) -> None:
        families = list(text_string_to_metric_families(text))
        self._histograms = {family.name for family in families if family.type == "histogram"}
        self.samples = [sample for family in families for sample in family.samples]

    @property
    def names(self) -> set[str]:
        """Fusee's own metrics; a histogram has one name."""
        parts = {f"{name}_{end}" for name in self._histograms for end in ("bucket", "sum", "count")}
        names = {sample.name for sample in self.samples if sample.name.startswith("fusee_")}
        return (names - parts) | self._histograms

    def nonzero(self, name: str) -> dict[tuple[str, ...], float]:
        """Return the samples that are not 0, by the metric's own labels in alphabetical order."""
        return {
            tuple(
                value
                for label, value in sorted(one.labels.items())
                if label not in ("cluster", "replica")
            ): one.value
            for one in self.samples
            if one.name == name and one.value
        }

    def get(self, name: str, **labels: str) -> float | None:
        """Return the value of the one sample with these labels, None where there is none."""
        found = [
            one.value
            for one in self.samples
            if one.name == name and labels.items() <= one.labels.items()
        ]
        assert len(found) <= 1, found
        return found[0] if found else None

    def words(self, name: str, label: str, **labels: str) -> set[str]:
        """Return the values of a label whose samples are 1."""
        return {
            one.labels[label]
            for one in self.samples
            if one.name == name and one.value == 1 and labels.items() <= one.labels.items()
        }


def scrape(of: Vitals) -> Scrape:
    page = page_of("metrics", "", of)
    assert page.code == 200
    return Scrape(page.body.decode())


def knowing_everything() -> Vitals:
    """A primary to which all has happened that has a metric."""
    group = Group()
    slot = group.primary().slot
    group.times.run(2_000)
    found = vitals(group, slot)
    assert found.status is not None
    learner = replace(found.status.peers[0], lag=3)
    status = replace(found.status, repaired_at_us=1, learners=(learner,), refused={"no TLS": 1})
    certificate = Certificate(2e9, {"ok": 0, "rejected": 0})
    measurements = Measurements(["checkout"])
    measurements.open_runs = measurements.pending_timers = measurements.applied_op = 1
    measurements.held_runs = {("checkout", "no-code"): 1}
    measurements.retrying_runs = {("checkout", "20+"): 1}
    measurements.is_encrypted, measurements.key_ids = True, ("6e128348",)
    measurements.queues = {"reports": QueueUsage(20, 10.0, False, 3, 50, 7, 1.5)}
    measurements.diagnostics = {"failing-step": 1}
    measurements.pools = {"gpu": PoolUsage(4, 2, 9)}
    measurements.outboxes = {"default": OutboxUsage(3, 1, 2.5)}
    measurements.limits = {
        "crawl": LimitUsage(20, None, 20, 3, 50, 1.5),
        "llm": LimitUsage(None, 10.0, None, 0, 7, 0.0),
    }
    worker = WorkerInfo("web/1", "unix:7", "1.0", [("checkout", "1")], {0: 1}, False, 0)
    shards = {"held": 1, "moving": 0, "reserved": 63, "free": 0}
    fleets = [FleetInfo("mail", 1, ["checkout"], {}, True, [], shards, 2, 1, 0, {})]
    measurements.workers = WorkerReport([worker], 0, shards, 5_000, {"silent": 1}, fleets=fleets)
    measurements.calibrated_write_s, measurements.disk = 0.001, DiskUsage(3, 2, 1)
    measurements.store = StoreUsage(3, 2, 1)
    return replace(
        found,
        status=status,
        certificate=certificate,
        measurements=measurements,
        archive=ArchiveMeasurements(1.0, 1, 1.0, 1.0, 1.0, 1.0, 0),
    )


if __name__ == "__main__":
    sys.stdout.buffer.write(page_of("metrics", "", knowing_everything()).body)
