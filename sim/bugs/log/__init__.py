"""Deliberate bugs in `fusee.log`."""
