"""Deliberate bugs in `fusee.cli`."""
