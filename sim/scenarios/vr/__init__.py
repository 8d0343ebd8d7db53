"""Scenarios for the replication protocol."""
