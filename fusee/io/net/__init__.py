"""TCP and TLS connections between replicas, and from operators."""
