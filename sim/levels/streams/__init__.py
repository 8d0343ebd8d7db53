"""The streams level: writers and readers of streams."""
