"""Deliberate bugs in `fusee.worker`."""
