"""An open engine: its configuration, its lifecycle, and the work that it does on the event loop.

`lifecycle` has `Runtime`, which wires the parts together and closes them. `pump` runs turns and
flushes the log, and `tick_scheduler` ticks the services that `service_list` names. `backends` holds
all that differs between a standalone engine and a replica. `store_sync` feeds the run store.
`config`, `config_loader`, `setting_types` and `cluster` describe the settings.
"""
