"""Deliberate bugs in `fusee.sdk`."""
