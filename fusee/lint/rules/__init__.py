"""One module for each kind of mistake. Each has a function `check` that yields violations."""
