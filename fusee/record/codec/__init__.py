"""Encode values as payloads and decode them, according to their type annotations."""
