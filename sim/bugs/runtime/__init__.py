"""Deliberate bugs in `fusee.runtime`."""
