DESCRIPTION = "A session gets its worker's shards at its hello, which may be a late one (SV-7)."
MODULE = "fusee.server.coordinator"
FRAGMENT = """\
        session.transport.write(encode_hello(welcome))
"""
INSTEAD = """\
        session.transport.write(encode_hello(welcome))
        if session.takes_shards:
            session.has_joined = True
            self.reign.leases.join(session)
            self.reign.leases.plan()
"""
LEVEL = "server"
SCENARIO = "a_late_hello_reclaims_nothing"
