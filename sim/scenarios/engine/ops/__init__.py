"""Scenarios that test `fusee.engine.ops`."""
