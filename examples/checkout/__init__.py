"""The demo: process a few hundred orders, kill the engine midway, and check the result.

    __main__   starts the processes, kills the worker and runs the checks
    worker     the shop's process, which opens the engine and processes the orders
    shop       the workflow and its steps: the part that an application would write
    payments   a payment service in a separate process, with its own log
    proofs     the checks of that log
    cost       measures the cost of one step on this disk

Run it with `make demo`, or `python -m examples.checkout`.
"""
