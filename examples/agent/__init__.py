"""A tool-calling agent loop that survives a kill. See README.md."""
