"""Applications and workflows that tests run."""
