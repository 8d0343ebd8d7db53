"""Bugs in `fusee.integrations`."""
