"""Execute a client's request on this engine, or forward it to the primary and retry it."""
