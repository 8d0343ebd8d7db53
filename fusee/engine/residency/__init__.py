"""Decide which runs are in memory: park idle runs, and load them again when they are needed."""
