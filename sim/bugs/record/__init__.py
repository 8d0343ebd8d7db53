"""Deliberate bugs in `fusee.record`."""
