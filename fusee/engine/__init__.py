"""The engine: the state of all runs, and the rules that decide what each run does next.

The package is pure. It does no I/O and starts no thread; `fusee.runtime` drives it. From the top
down, and without import cycles:

    roles                     become primary or backup
    scheduler                 run ready turns and fire due timers
    commands/                 start, signal, query, delete
    residency/                which runs are in memory: parking, memory budget, takeover
    turns/                    run workflow code, live or in replay, and record what it did
    ops/                      one handler for each kind of operation
    core                      the shared state, with `gate` and `timers`
    projection/               apply committed batches to the run table and the run store
    reports/                  descriptions, journals, trees and list rows, as users see them

The other folders each hold one topic, with modules above and below `core`: `runs/`, `steps/`,
`outbox/`, `queues/`, `streams/` and `encryption/`.

The engine's interfaces are `commit_log` (the log), `program` (workflow code), `steps.step_task`
(step functions) and `runs.run_index` (the run store).
"""
