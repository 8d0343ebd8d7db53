"""Deliberate bugs in `fusee.server`."""
