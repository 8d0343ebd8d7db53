"""Scenarios that test `fusee.engine.outbox`."""
