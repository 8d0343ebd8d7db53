"""Deliberate bugs in `fusee.executor`."""
