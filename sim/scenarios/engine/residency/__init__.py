"""Scenarios that test `fusee.engine.residency`."""
