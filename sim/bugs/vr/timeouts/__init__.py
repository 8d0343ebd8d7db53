"""Bugs of timeouts in `fusee.vr`."""
