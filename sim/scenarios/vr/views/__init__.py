"""Scenarios that test view changes in `fusee.vr`."""
