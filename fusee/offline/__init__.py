"""Inspect, export and clone a directory without opening an engine on it.

`directory` gives read-only access to the files. `runs` reads the runs, and `inspect_log` checks and
describes the log. `clone` copies a directory under a new identity, and `export` copies a sample of
its runs for replay tests. None of them changes the source directory.
"""
