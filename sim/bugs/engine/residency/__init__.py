"""Bugs of `fusee.engine.residency`."""
