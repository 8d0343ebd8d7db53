"""The contents of a journal, independent of where it is stored.

- `kinds` and `group`: the journal's records, and the groups in which they are appended.
- `delta`: stores a large step input as a difference from an earlier one.
- `attributes`: search attributes.
"""
