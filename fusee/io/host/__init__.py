"""The host process: clocks, threads, forks and the interpreter lock (GIL).

Start at `environment.Environment`, through which an engine gets its clock, randomness and threads,
so that the simulator can replace them. `thread_pool` runs sync steps, `background` runs other
blocking work, and `wakeup` tells an event loop that a thread has a result. `gil` shares the GIL
between threads. `fork` and `signals` keep a forked child from disturbing its parent.
"""
