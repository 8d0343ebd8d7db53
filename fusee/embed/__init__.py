"""The objects that applications hold: `Engine`, `Run`, `RunList` and their blocking forms.

`engine` opens and closes an engine, and `calls` has the calls that it shares with the simulator.
`run_handle` and `run_list` are what those calls return. `sync` and `loop_bridge` serve code without
an event loop. `arguments` and `options` check what the caller passes.
"""
