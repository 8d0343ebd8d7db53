"""A run's journal: what the run did, in the order in which its code saw it.

`history` arranges the records for replay. `machine` numbers the code's calls, and compares them
with the history or records them. `texts` words the mismatches, and `inputs` stores large inputs as
deltas. The rules are in docs/internals/journal.md.
"""
