---
# meta/argument_specs.yml describes each variable.
fusee_monitoring_worker_targets: []
fusee_monitoring_listen: 127.0.0.1:9090
fusee_monitoring_scrape_interval: 15s
fusee_monitoring_retention: 15d
fusee_monitoring_alertmanagers: []
