"""Bugs of `fusee.engine.streams`."""
