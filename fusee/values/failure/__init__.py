"""Record exceptions, and rebuild them from their records.

`encode` writes the form that `recorded` defines, and `decode` reads it. `values` handles an
exception's arguments and attributes, with help from `snapshot`, `credentials` and `libraries`.
docs/internals/failures.md describes the stored form.
"""
