"""Scenarios that test the choice and the installation of a new view's log in `fusee.vr`."""
