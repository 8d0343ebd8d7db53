"""`fusee kubernetes`: the controller that the Helm chart runs. See docs/run/kubernetes.md."""
