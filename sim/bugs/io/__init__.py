"""Deliberate bugs in `fusee.io`."""
