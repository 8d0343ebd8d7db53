"""Deliberate bugs in `fusee.node`."""
