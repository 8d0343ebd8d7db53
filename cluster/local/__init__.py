"""A real group of replicas on this machine, for demos, load and faults.

demo        `make demo-cluster`: kills the primary five times under load and checks the result
group       starts and stops a group, and polls its replicas
layout      the replicas' addresses: network namespaces, or loopback ports
ports       reserves those ports
links       the network between the replicas, which can be cut or slowed
children    the replicas' processes
bootstrap   creates their directories
replica     the program of one replica
app         its web server: the part that an application would write
load        the customers, and the ledger of the answers that they received
judge       compares the ledger with the payment log
step_log    notes where each step runs
failover    measures failover times

server_demo    `make demo-server`: kills and pauses a server and its workers, and checks the result
server         starts a server, and polls its workers
worker         the program of one worker
fusee_command  the `fusee` command as a child process

fleets_demo  `make demo-fleets`: kills servers, fleets and a pool's processes, and moves a workflow
fleet_shop   the program of its Python workers and of its pool

shop_demo  `make demo-typescript` and `make demo-go`: kill a shop and its host, alone and in a group
program    runs such a shop so that it ends with the demo
"""
