"""The latency of realistic runs under load, and whether background work keeps up with them."""
