"""Bugs of `fusee.engine.projection`."""
