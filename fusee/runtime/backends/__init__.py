"""The node, log and run store below an engine, standalone or replicated.

`interface` defines what `Runtime` needs, and `standalone` and `replicated` implement it. The other
modules serve a replica: `bootstrap` holds calls until its group exists, `roles` reacts to
elections, `handover` steps down on purpose, and `replica_store` opens and replaces its run store.
"""
