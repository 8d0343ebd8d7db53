"""The state of runs, where to find them, and what ends, pauses or continues them."""
