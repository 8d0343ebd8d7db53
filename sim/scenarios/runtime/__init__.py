"""Scenarios for complete replicas: runtime, client, engine, node, log and run store together."""
