"""Whether an engine encrypts, and whether its keys fit its peers and its data."""
