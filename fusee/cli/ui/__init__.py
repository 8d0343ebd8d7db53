"""`fusee ui`: serve the web UI for a directory or a group."""
