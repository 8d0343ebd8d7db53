"""Answer list and count queries from the run store."""
