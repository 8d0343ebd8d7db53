"""The engine's side of each journaled operation."""
