"""Inspect, export and clone a directory without opening an engine on it."""
