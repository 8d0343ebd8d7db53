"""Groups of replicas, and their members."""
