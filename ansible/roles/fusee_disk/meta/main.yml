---
galaxy_info:
  author: The Fusee project
  description: Format a blank data disk, mount it and check its speed
  license: MIT OR Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm]
dependencies: []
