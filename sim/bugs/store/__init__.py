"""Deliberate bugs in `fusee.store`."""
