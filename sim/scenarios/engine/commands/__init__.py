"""Scenarios that test `fusee.engine.commands`."""
