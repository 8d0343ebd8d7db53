"""Scenarios that test repair and restarts in `fusee.vr`."""
