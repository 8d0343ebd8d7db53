"""Scenarios that test normal operation in `fusee.vr`."""
