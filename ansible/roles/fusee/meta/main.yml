---
galaxy_info:
  author: The Fusee project
  description: Install, start and restart an application that embeds a Fusee replica
  license: MIT OR Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm]
dependencies: []
