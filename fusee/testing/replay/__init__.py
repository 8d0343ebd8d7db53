"""Replay recorded journals against the current workflow code."""
