"""Deliberate bugs in `fusee.journal`."""
