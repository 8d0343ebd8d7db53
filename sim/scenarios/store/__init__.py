"""Scenarios for the run store and its files."""
