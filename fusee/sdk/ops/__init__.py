"""The workflow's side of individual operations."""
