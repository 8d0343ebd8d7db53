"""Bugs of view changes in `fusee.vr`."""
