"""Budgets for the Python calls of the hot paths."""
