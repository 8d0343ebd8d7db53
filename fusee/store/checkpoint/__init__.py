"""Export a run store as chunks, and install one from another replica's chunks."""
