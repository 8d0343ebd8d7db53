"""A real group of replicas on this machine, to look at, to load and to hurt.

demo        orders flow, the primary is killed five times, and the proofs: `make demo-cluster`
group       starts a group, ends it, and asks its replicas how they stand
places      where replicas live: network namespaces, or loopback ports
ports       those ports, kept from others
links       the network between them: cut, one-way, slow
children    their processes
founding    their directories
replica     one replica's process
app         its web server: the part an application would write
load        customers, and the ledger of what they were told
judge       ledger and payment log compared
failover    the clock
"""
