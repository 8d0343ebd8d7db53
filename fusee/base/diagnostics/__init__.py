"""Diagnostics: every warning of Fusee has a stable code, and one setting decides what it does.

`entry` defines an entry of the catalogue, and `catalogue` gathers the entries from the modules of
their subjects. `policy` turns the settings into an action, and `tracker` counts and logs.

Code names a diagnostic by its code, as a literal. The catalogue is imported only when the first one
occurs, and `tests/base/test_diagnostics.py` compares it with the codes in all five languages.
"""
