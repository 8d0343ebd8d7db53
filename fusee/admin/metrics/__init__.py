"""The Prometheus metrics of a replica and of its engine."""
