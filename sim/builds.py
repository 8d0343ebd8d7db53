"""The builds among which each simulated process draws its own. All have the same code."""

BUILDS = (None, "a", "a", "b", "0123456789" * 4)
"""One is unknown, and one has the length of a commit, which takes another encoding."""
