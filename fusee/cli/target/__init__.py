"""Where a command sends its requests: to a group, to a running engine, or to the files."""
