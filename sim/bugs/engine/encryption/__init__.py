"""Bugs of `fusee.engine.encryption`."""
