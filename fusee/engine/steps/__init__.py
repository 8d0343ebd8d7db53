"""The attempts of steps: their retries, heartbeats and permits, and the broker of remote ones."""
