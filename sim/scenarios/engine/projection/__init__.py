"""Scenarios that test `fusee.engine.projection`."""
