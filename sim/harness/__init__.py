"""Harnesses with which scenarios and tests script faults against the real code.

engine           an application on a standalone engine (with apps, script, script_device)
model            generated programs on one machine or on workers, checked against the model
roles            engines whose primary changes, without replicas (engine_group, engine_rpc)
standalone_log   the log of a standalone engine
replica_log      the log of one replica
store            a run store; store_files has it in real files
protocol         a group of replicas; checkpoint, reconfig, repair, pause and upgrade extend it
node             the same with the real node
cluster          three complete replicas; unreadable_batch, epoch_change, stalls and hangs extend it
health           the same with differences of configuration, and a test of their status
progress         a group, or servers with workers, under lasting faults and continuous calls
streams          the workload of streams on one machine, or in a group
server           a server, alone or as a group, with two workers and a client
fleets           the same with a fleet for each worker
pools            a server with workers, or three replicas, that serve pools
checked_workers  such a server, whose workers have builds and the deploy check
"""
