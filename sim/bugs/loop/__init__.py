"""Deliberate bugs in `fusee.loop`."""
