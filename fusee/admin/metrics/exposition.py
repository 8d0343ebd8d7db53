"""Render a replica's metrics in the Prometheus text format. Needs the extra `fusee[server]`.

The default registry of prometheus-client belongs to the application, and is not used.
"""

from collections.abc import Iterator
from itertools import accumulate

from prometheus_client import CollectorRegistry, ProcessCollector, generate_latest
from prometheus_client.core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    Metric,
)
from prometheus_client.registry import Collector

from fusee.admin.metrics.archive import ARCHIVE_METRICS
from fusee.admin.metrics.problems import PROBLEM_METRICS
from fusee.admin.metrics.replica import CATALOGUE
from fusee.admin.metrics.work import HISTOGRAMS, WORK_METRICS
from fusee.admin.metrics.workers import WORKER_METRICS
lazy from fusee.admin.health.checks import Vitals
lazy from fusee.base.measurements import Histogram

MEDIA_TYPE = "text/plain; version=0.0.4; charset=utf-8"
_FAMILIES = {"counter": CounterMetricFamily, "gauge": GaugeMetricFamily}
_METRICS = (*CATALOGUE, *PROBLEM_METRICS, *WORK_METRICS, *ARCHIVE_METRICS, *WORKER_METRICS)
_PROCESS = ProcessCollector(registry=None)
"""Created once: it reads the boot time, which drifts with the clock and would mimic a restart."""


class _VitalsCollector(Collector):
    """Collects the metrics of one snapshot of a replica."""

    def __init__(self, vitals: Vitals) -> None:
        self._vitals = vitals
        named = {"cluster": vitals.cluster, "replica": vitals.replica}
        self._who = {label: name for label, name in named.items() if name is not None}

    def collect(self) -> Iterator[Metric]:
        """Yield each metric that has samples."""
        families = (*self._numbers(), *self._histograms(), *self._process())
        return (family for family in families if family.samples)

    def _numbers(self) -> Iterator[Metric]:
        who = self._who
        for metric in _METRICS:
            if self._vitals.server_trouble is not None and metric.name.startswith("fusee_replica_"):
                continue  # A worker that counted as a primary would hide the loss of the real one.
            family = _FAMILIES[metric.kind](metric.name, metric.help, labels=[*who, *metric.labels])
            for labels, value in metric.samples(self._vitals).items():
                family.add_metric([*who.values(), *labels], value)
            yield family

    def _histograms(self) -> Iterator[Metric]:
        who = self._who
        for metric in HISTOGRAMS:
            family = HistogramMetricFamily(metric.name, metric.help, labels=[*who, *metric.labels])
            for labels, histogram in metric.read(self._vitals).items():
                family.add_metric([*who.values(), *labels], _buckets(histogram), histogram.total)
            yield family

    def _process(self) -> Iterator[Metric]:
        """Yield the library's standard `process_*` metrics, which exist on Linux only."""
        for family in _PROCESS.collect():
            family.samples = [
                sample._replace(labels=self._who | sample.labels) for sample in family.samples
            ]
            yield family


def _buckets(histogram: Histogram) -> list[tuple[str, float]]:
    bounds = [*(f"{bound:.10g}" for bound in histogram.bounds), "+Inf"]
    return list(zip(bounds, accumulate(histogram.counts), strict=True))


def exposition_of(vitals: Vitals) -> bytes:
    """Return the text of a scrape."""
    registry = CollectorRegistry()
    registry.register(_VitalsCollector(vitals))
    return generate_latest(registry)
