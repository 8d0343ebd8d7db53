"""The package in which Django looks for an application's commands."""
