"""A chat with an agent that survives a kill in the middle of an answer. See README.md."""
