"""Deliberate bugs in `fusee.step_worker`."""
