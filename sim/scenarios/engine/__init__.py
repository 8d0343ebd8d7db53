"""Scenarios for the engine, the journal and the step executor."""
