"""Scenarios that test timeouts in `fusee.vr`."""
