---
fusee:
  hosts:
    a: {ansible_host: 10.0.4.11, fusee_failure_domain: rack-1}
    b: {ansible_host: 10.0.4.12, fusee_failure_domain: rack-2}
    c: {ansible_host: 10.0.4.13, fusee_failure_domain: rack-3}

# Optional. Debian's Prometheus is installed here, and its configuration is replaced.
fusee_monitoring:
  hosts:
    monitor: {ansible_host: 10.0.4.20}
