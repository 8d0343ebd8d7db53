"""Harnesses that scenarios and tests use to script faults against the real code."""
