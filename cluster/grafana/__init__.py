"""The source of the Grafana dashboards; `python -m cluster.grafana` writes their JSON."""
