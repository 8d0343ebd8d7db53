"""Scenarios for the node, which drives a replica and connects it to the engine."""
