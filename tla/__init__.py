"""TLA+ models of the protocols, and the program that checks them: `python -m tla.check`."""
