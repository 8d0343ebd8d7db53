"""Bugs of `fusee.vr.reconfig`."""
