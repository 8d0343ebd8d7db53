"""The parts of the full level: its fault plan, the service that steps call, and the observer."""
