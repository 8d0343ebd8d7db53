"""A throw-away Kubernetes whose hosts are namespaces, and the demo of the Helm chart."""
