"""Bugs of `fusee.vr.checkpoint`."""
