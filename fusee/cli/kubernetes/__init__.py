"""`fusee kubernetes`: the controller that the Helm chart runs. See docs/kubernetes.md."""
