"""Bugs of `fusee.engine.queues`."""
