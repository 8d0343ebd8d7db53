"""The CPU time of each feature through each interface, with a small and a large input."""
