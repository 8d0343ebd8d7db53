"""Bugs of `fusee.engine.outbox`."""
