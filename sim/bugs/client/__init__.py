"""Deliberate bugs in `fusee.client`."""
