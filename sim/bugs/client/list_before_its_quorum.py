DESCRIPTION = "A primary answers a list request without confirming with a quorum (FR-2, Q-1)."
MODULE = "fusee.client.local"
FRAGMENT = """decided (FR-2).
        await self.confirmed()
"""
INSTEAD = "decided (FR-2).\n"
LEVEL = "cluster"
SCENARIO = "lists_know_what_the_node_has_decided"
