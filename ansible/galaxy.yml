---
namespace: fusee
name: cluster
version: 0.7.0
readme: README.md
authors:
  - The Fusee project
description: Deploy, upgrade and monitor an application that embeds a group of Fusee replicas
repository: https://fusee.invalid/repository
license:
  - MIT
  - Apache-2.0
tags:
  - application
  - infrastructure
build_ignore:
  - tests
  - .ansible
  - .ansible-lint
