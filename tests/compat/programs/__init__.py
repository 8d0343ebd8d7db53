"""Programs of one release that a later release has broken. Those of both must work."""
