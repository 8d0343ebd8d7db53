"""The `fusee cluster` commands."""
