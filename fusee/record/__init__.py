"""The contents of a journal, independent of where it is stored.

- `kinds` and `group`: the journal's records, and the groups in which they are appended.
- `codec`: converts arguments and results to payloads and back.
- `failure`: records exceptions and rebuilds them.
- `delta`: stores a large step input as a difference from an earlier one.
- `attributes`: search attributes.
- `main_module`: finds a recorded class whose module has had another name, such as a script's.
"""
