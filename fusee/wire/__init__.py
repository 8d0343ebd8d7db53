"""The network formats: framing, the connection handshake, and message types.

The package does no I/O. `fusee.io` owns the sockets and passes it bytes.

- `fusee.wire.frame` splits a byte stream into checksummed frames.
- `fusee.wire.hello` defines the handshake and decides which peers are admitted.
- `fusee.wire.session` runs one connection: the handshake, then messages.
- `fusee.wire.calls` has the types for calls that a backup forwards to the primary.
- `fusee.wire.admin_messages` has the requests of the `fusee cluster` commands, and their replies.

The replication protocol's own messages are in `fusee.vr.messages`.
"""
