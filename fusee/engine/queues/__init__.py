"""Queues of runs. The rules are in docs/internals/queues.md.

    policy      which waiting run of one queue is next
    settings    the definitions of the queues, and their changes at run time
    admitter    all queues of one reign, on an engine or a server
    runs        the records by which a run joins its queue, leaves it and is admitted

Only an engine that has a queue imports this package.
"""
