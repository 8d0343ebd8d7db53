apiVersion: v2
name: fusee
description: Runs your application as a group of Fusee replicas, or as the workers of Fusee servers
home: https://fusee.invalid/repository
version: 0.7.0
annotations:
  artifacthub.io/license: MIT OR Apache-2.0
kubeVersion: ">=1.30.0-0" # For the preStop action `sleep`, which needs no shell in the image.
