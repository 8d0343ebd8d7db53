"""Bugs of normal operation in `fusee.vr`."""
