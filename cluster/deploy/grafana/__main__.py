"""Write the JSON of each dashboard to cluster/deploy/grafana/dashboards/."""

from __future__ import annotations

from pathlib import Path

from cluster.deploy.grafana.layout import DASHBOARDS
from cluster.deploy.grafana.panels import json_of

if __name__ == "__main__":
    for dashboard in DASHBOARDS:
        path = Path(__file__).parent / "dashboards" / f"{dashboard.uid}.json"
        path.write_text(json_of(dashboard))
