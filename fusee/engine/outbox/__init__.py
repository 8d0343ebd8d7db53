"""Messages between runs: child starts, results, signals, cancellations and close policies.

A run's outbox is not stored. It is derived from the run's journal, as the messages that have a
cause there and no receipt yet (OB-1), so it survives whatever the journal survives.

    links       read a run's `journal.links.Links`: its children, waiters and unsent messages
    results     record outcomes in the run that waits for them
    messages    the messages and their receipts
    receiver    apply a message to its receiver, in this engine or from another worker
    requests    send what the code of an open run has asked for, and record the receipts
    closing     send what the end of a run causes: its result, and its close policies
    remote      order and bound the messages of a worker, which are calls through the server
    dispatch    give each outbox bounded turns, and resume outboxes after a restart or failover

The rules are in docs/internals/children.md.
"""
