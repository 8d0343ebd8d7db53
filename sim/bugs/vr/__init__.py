"""Deliberate bugs in `fusee.vr`."""
