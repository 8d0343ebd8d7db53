"""Bugs of `fusee.engine.steps`."""
