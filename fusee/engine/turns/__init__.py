"""Turns: deliver outcomes to workflow code, live or in replay, and record what it does."""
