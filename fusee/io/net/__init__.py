"""TCP and TLS connections between replicas, and from operators.

Start at `peers.Peers`, which owns all connections of one replica. Its `listener` accepts three
kinds: replication messages (`peer_connection`), client calls that an engine forwards to the primary
(`rpc`), and operators' requests (`admin_connection`). `tls` loads the certificates, and
`cert_rotation` reconnects after they change. `fusee.wire` defines the bytes on the wire.
"""
