---
argument_specs:
  main:
    short_description: Install Prometheus with Fusee's alert rules, and provision Grafana
    options:
      fusee_monitoring_cluster:
        description: The name of the cluster. The playbook sets it.
        type: str
        required: true
      fusee_monitoring_targets:
        description: The health addresses of the replicas. The playbook sets them.
        type: list
        elements: str
        required: true
      fusee_monitoring_worker_targets:
        description: The health addresses of the servers' workers. The playbook sets them.
        type: list
        elements: str
        default: []
      fusee_monitoring_listen:
        description: Where Prometheus listens. It has no authentication.
        type: str
        default: 127.0.0.1:9090
      fusee_monitoring_scrape_interval:
        description: How often Prometheus scrapes and evaluates the rules.
        type: str
        default: 15s
      fusee_monitoring_retention:
        description: How long Prometheus keeps samples.
        type: str
        default: 15d
      fusee_monitoring_alertmanagers:
        description: Addresses of Alertmanagers, as HOST:PORT.
        type: list
        elements: str
        default: []
