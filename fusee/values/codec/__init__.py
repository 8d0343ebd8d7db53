"""Encode values as JSON payloads and decode them, according to their type annotations.

Start with `payload`, which has the `Codec` of one value, and `signature`, which encodes the
arguments of a call. `schema` turns an annotation into a tree of `Plan` objects, and the other
modules hold the plan classes. docs/internals/payloads.md describes the stored form.
"""
