"""Connect the deploy check of `fusee.replay` to a standalone engine and to a replica."""
