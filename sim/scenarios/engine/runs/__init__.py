"""Scenarios that test `fusee.engine.runs`."""
