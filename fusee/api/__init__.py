"""Pure types for the calls that clients make of an engine, shared by every transport.

`requests` declares one request type for each call. `envelopes` wraps them for forwarding between
replicas.
"""
