"""Derive the published schemas from the declarations in the engine."""
