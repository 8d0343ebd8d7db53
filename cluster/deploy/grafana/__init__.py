"""The source of the Grafana dashboards; `python -m cluster.deploy.grafana` writes their JSON."""
