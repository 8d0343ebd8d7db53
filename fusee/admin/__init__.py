"""The operator's interface to a running engine or group.

- `socket`: `owner.sock`, through which commands reach the engine that has a directory open.
- `messages`, `handler`: the requests about runs, and the code that answers them.
- `status`: polls the replicas and derives the state of the group.
- `plans`: checks and plans init, grow, replace, failover, upgrade and recovery.
- `health`, `metrics`: the HTTP probes and the Prometheus metrics.

The rules are in docs/internals/operators.md.
"""
