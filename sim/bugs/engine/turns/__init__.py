"""Bugs of `fusee.engine.turns`."""
