"""The simulated machine: virtual time, event loop, disk and process."""
