---
galaxy_info:
  author: The Fusee project
  description: Install Prometheus with Fusee's alert rules, and provision Grafana
  license: MIT OR Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm]
dependencies: []
