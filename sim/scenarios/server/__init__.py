"""Scenarios of server mode: leases, fencing and moves of shards."""
