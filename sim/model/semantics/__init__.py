"""A model of the workflow semantics. It imports nothing from Fusee.

The model does not predict the order of events, because timing decides that. It takes the order from
the durable log, and checks that each event is allowed at its place and that none is missing.

    events     the model's input: the log, the calls of step functions, and the calls of clients
    tasks      futures, tasks, task groups and timeouts
    code       executes the program of one run, and predicts its calls and its result
    run        the rules for the events of one run
    system     the rules between runs
    replies    the rules for the replies that clients receive
"""
