"""Bugs of repair and restarts in `fusee.vr`."""
