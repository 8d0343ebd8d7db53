"""The schedules level: schedules and their edits."""
