"""Payload encryption in records: which fields are user data, and how a turn is encrypted.

This package is pure. The cipher that it uses is in `fusee.io.encryption`, and the rules are in
docs/internals/encryption.md.
"""
