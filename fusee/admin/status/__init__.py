"""Poll the replicas of a group and derive the group's state from their replies."""
