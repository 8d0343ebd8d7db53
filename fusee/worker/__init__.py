"""The engine of a worker or a client in server mode: its log and its run store are a server's.

    Engine ── WorkerRouter ──┬── LocalDispatcher ─── Core ── RemoteCommitLog ─┐
                             │          │              └──── RemoteIndex ─────┤
                             │   RoutedCallHandler ───────────────────────────┼── ServerLink
                             └────────────────────────────────────────────────┘

`ServerLink` keeps one session with the primary server, over a `Connector` that a simulation may
replace. `ShardOwner` gains, releases and loses shards. `WorkerController` connects the parts. A
client is a worker that takes no shards. The rules are in docs/internals/worker.md.
"""
