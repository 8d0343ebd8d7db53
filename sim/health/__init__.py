"""The parts of the health level, which compares the status of a group with what it can do."""
