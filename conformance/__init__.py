"""The conformance suite: scenarios for which every SDK must write the same journals.

    scenarios/   the scenarios, as JSON
    scenario     reads and writes those files
    generated    turns the programs of `sim/model` into scenarios
    journal      turns records into the form that is compared
    log          reads the log of a running engine, and cuts it
    process      starts, asks and kills an SDK's interpreter
    modes        runs interpreters alone, with a server, or as a group
    runner       makes the calls of many scenarios in one engine
    checker      compares what an SDK does with the scenarios, also after each kill point
    recorder     fills in what the Python SDK does, as the expected behaviour
    python/      the interpreter of the Python SDK

README.md describes the format, and how to test another SDK.
"""
