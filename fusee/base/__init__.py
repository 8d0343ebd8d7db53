"""The lowest layer: errors, limits, typed IDs, checksums, durations, format levels and logging.

Every other package may import these modules. They import only the standard library and msgspec.
`errors` must not move: journals store exception classes by their module and name.
"""
