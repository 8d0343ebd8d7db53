"""The store level: a run store under crashes and full disks, and a model of its content."""
