"""Scenarios that test `fusee.vr.checkpoint`."""
