"""Deliberate bugs in `fusee.guards`."""
