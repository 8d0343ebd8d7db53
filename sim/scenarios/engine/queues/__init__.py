"""Scenarios that test `fusee.engine.queues`."""
