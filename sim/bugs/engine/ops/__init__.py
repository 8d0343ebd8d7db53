"""Bugs of `fusee.engine.ops`."""
