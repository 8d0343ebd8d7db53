"""Scenarios that test `fusee.vr.reconfig`."""
