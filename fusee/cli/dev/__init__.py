"""The `fusee dev` command."""
