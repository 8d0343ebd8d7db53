"""Deliberate bugs in `fusee.wire`."""
