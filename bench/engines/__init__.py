"""Compare Fusee with other durable-execution engines at matched durability.

catalog     the engines, and the pinned packages that each needs
install     puts those packages into the cache directory
schedule    runs the trials in rotated order, within a time limit
trial       one trial of one engine, in a process of its own
phases      what a trial measures: a chain, throughput, open-loop latency
step        the step functions of the two workloads, which every engine runs
drivers/    starts each engine and runs the workflows on it
servers     child processes on loopback: PostgreSQL, Restate and Temporal
network     cuts a trial off from the network
usage       CPU, memory and disk flushes, read from /proc
results     combines trials into figures
command     the command line of the smaller comparisons: queues, agents and the SDKs
sdk         compares the SDKs of one language, for `typescript` and `go`; `sdk_trial` is its trial
host_gains  compares the TypeScript SDK and its host with those of the reference commit
shapes      compares Fusee with Restate on `bench.shapes`; `shapes_trial` is its trial

A trial runs in the engine's own virtual environment. The modules from `trial` to `usage` therefore
import only the standard library, pydantic and, in a driver, that engine's SDK.
"""
