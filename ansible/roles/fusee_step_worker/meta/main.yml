---
galaxy_info:
  author: The Fusee project
  description: Install an application and run its step workers
  license: MIT OR Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm]
dependencies: []
