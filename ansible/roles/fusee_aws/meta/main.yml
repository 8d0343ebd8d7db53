---
galaxy_info:
  author: The Fusee project
  description: Create EC2 instances in a placement group and write their inventory
  license: MIT OR Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm]
dependencies: []
