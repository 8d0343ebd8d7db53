DESCRIPTION = (
    "A replica connects to its peer again, although the peer has connected in the meantime."
)
MODULE = "fusee.io.net.peers"
FRAGMENT = "            if not agreed:\n"
INSTEAD = "            if not agreed or slot > self.me.slot:\n"
LEVEL = "cluster"
SCENARIO = "a_learner_keeps_its_connection"
