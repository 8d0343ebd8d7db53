"""The lowest layer that uses the operating system: files, sockets, threads and clocks.

The packages below this one decide what to do. This package does it.

- `fusee.io.host`: clocks, threads, forks and the interpreter lock (GIL).
- `fusee.io.disk`: directories, their locks, and durable writes.
- `fusee.io.wal`: open write-ahead logs, for a standalone engine and for a replica.
- `fusee.io.net`: TCP and TLS connections between replicas, and from operators.
- `fusee.io.measure` and `fusee.io.disk_check`: disk timings, and the `fusee disk-check` report.

An object's "owner" is the component that created it. Unless a docstring says otherwise, call its
methods only on the owner's thread, where its callbacks also run.
"""
