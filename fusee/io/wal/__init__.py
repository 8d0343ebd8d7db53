"""Open write-ahead logs, for a standalone engine and for a replica."""
