"""Reconfiguration: change the members of a group from one epoch to the next."""
