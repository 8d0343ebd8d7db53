"""State transfer: bring a replica that is behind every log up to date with a checkpoint."""
