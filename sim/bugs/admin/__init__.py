"""Deliberate bugs in `fusee.admin`."""
