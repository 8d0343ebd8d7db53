"""Scenarios of `fusee.integrations`."""
