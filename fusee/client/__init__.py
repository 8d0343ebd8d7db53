"""Execute a client's request on this engine, or forward it to the primary and retry it.

`local` admits requests, passes them to `handlers`, and makes their answers wait for the commit.
`search` answers lists and counts, and `results` has the helpers for run results. A standalone
engine needs nothing else.

In a group, `router` finds the primary. It sends calls through `forwarding`, and keeps them in
`retry_queue` while there is no primary. On the primary, `forwarded_handler` receives them.
`outcome_forwarder` sends the step outcomes of a deposed primary the same way, through
`outcome_sender`, which workers use too.
"""
