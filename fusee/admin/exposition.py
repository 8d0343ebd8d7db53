"""A replica's metrics as the text that Prometheus reads. Needs the extra `fusee[server]`.

The library's own registry is left alone: it is the application's.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.registry import Collector

from fusee.admin.metrics import CATALOGUE

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.admin.health import Vitals

MEDIA_TYPE = "text/plain; version=0.0.4; charset=utf-8"
_FAMILIES = {"counter": CounterMetricFamily, "gauge": GaugeMetricFamily}


class _Look(Collector):
    """One look at a replica."""

    def __init__(self, vitals: Vitals) -> None:
        self._vitals = vitals

    def collect(self) -> Iterator[CounterMetricFamily | GaugeMetricFamily]:
        """Yield each metric of which something is known."""
        vitals = self._vitals
        named = {"cluster": vitals.cluster, "replica": vitals.replica}
        who = {label: name for label, name in named.items() if name is not None}
        for metric in CATALOGUE:
            family = _FAMILIES[metric.kind](metric.name, metric.help, labels=[*who, *metric.labels])
            for labels, value in metric.samples(vitals).items():
                family.add_metric([*who.values(), *labels], value)
            if family.samples:
                yield family


def exposition_of(vitals: Vitals) -> bytes:
    """Return the text of a scrape."""
    registry = CollectorRegistry()
    registry.register(_Look(vitals))
    return generate_latest(registry)
