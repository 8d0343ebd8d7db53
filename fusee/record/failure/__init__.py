"""Record exceptions, and rebuild them from their records."""
