"""Scenarios that test `fusee.engine.steps`."""
