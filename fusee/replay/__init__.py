"""Replay recorded runs against the current workflow code, with no step, write or output."""
