"""Scenarios that test `fusee.log.recovery`."""
