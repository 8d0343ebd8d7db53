"""The deterministic event loop that workflow code runs on.

Every run has its own loop, on which a replay sees the same time, task names and order of wake-ups
as the first execution. See docs/internals/loop.md.

    workflow_loop                       the loop: turns, callbacks, timers, tasks and errors
    host, handles, tasks                its interface to the engine, and the objects it returns
    current_loop                        makes a run's loop the running one, inside another loop
    illegal                             rejects sockets, threads, processes and signals
    shared_objects, refusals, escapes   find waits for objects of other runs and loops
    evict                               unwinds a run that leaves memory
    asyncgens, asyncgen_*               close abandoned async generators at repeatable points
    tracers                             finds the references of debuggers, which must not count
    ordered, ordered_set                give asyncio's sets a fixed order
    semantics                           selects the version of asyncio that a run sees
    task_group, locks, as_completed     the parts of asyncio that differ between those versions
    anyio_support                       patches anyio's cancel scopes and threads
    host_support                        keeps the running loop correct under other libraries
    backports, install                  put all of these in place, for runs only
"""
