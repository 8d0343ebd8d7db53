"""Deliberate bugs in `fusee.engine`."""
