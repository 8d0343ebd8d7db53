"""Bugs of `fusee.engine.runs`."""
