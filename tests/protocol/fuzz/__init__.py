"""Send a host bad lines. protocol/README.md says how to run this, and what counts as a fault."""
