"""The `fusee runs` commands."""
