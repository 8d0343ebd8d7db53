"""Handle operators' requests that arrive at a replica's port.

Before `fusee cluster init`, `bootstrap` answers them. Afterwards `handler` does, on the node's
thread. It passes membership changes to `reconfig`, handovers to `handover`, and requests about runs
to the engine through `request_bridge`.
"""
