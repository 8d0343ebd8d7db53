"""Scenarios for the on-disk log of a standalone engine or a replica."""
