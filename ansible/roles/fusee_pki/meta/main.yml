---
galaxy_info:
  author: The Fusee project
  description: Issue, install and rotate the certificates of the replicas
  license: MIT OR Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm]
dependencies: []
