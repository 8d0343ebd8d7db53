"""Messages between runs: child starts, results, signals, cancellations and close policies.

A run's outbox is not stored. It is derived from the run's journal, as the messages that have a
cause there and no receipt yet (OB-1), so it survives whatever the journal survives.

    links       what a journal says about other runs, including the outbox itself
    requests    deliver what the code of an open run has asked for
    closing     deliver what the end of a run causes: its result, and its close policies
    dispatch    give each outbox bounded turns, and resume outboxes after a restart or failover

The rules are in docs/internals/children.md.
"""
