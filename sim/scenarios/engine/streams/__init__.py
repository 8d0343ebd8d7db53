"""Scenarios that test `fusee.engine.streams`."""
