"""Directories, locks and durable writes on a real disk."""
