"""A Python workflow whose step runs in a Node program. `python -m examples.node_step` runs both."""
