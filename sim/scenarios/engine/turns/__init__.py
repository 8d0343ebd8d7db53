"""Scenarios that test `fusee.engine.turns`."""
