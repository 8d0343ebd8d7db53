"""Bugs of `fusee.engine.commands`."""
