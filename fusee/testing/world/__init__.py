"""The simulated machine: virtual time, event loop, threads, disk and processes.

`world.World` ties the parts together and starts one `process.Process` after another. `scheduler`
keeps virtual time, `disk` and `device` simulate the log's storage, `store_disk` that of the run
store, and `fault_plan` decides where a process crashes.
"""
