"""The node, log and run store below an engine, standalone or replicated."""
