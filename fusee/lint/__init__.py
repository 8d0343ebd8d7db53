"""The static check behind `fusee check`: find workflow code that would not replay.

The check parses source files and never imports them. `sources` reads the files and resolves their
imports, `workflow_code` finds the functions that run inside a workflow, and each module in `rules`
looks for one kind of mistake in those functions. `checker` puts them together.
"""
