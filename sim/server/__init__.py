"""The parts of the server level: a real server, alone or as a group, with real workers.

sockets         the network between the workers and the servers
servers         the machines and processes of the servers
workers         the machines and processes of the workers and of a client
lease_checker   checks the leases, from the log and from the bytes on the network
homes           follows the fleets of workflows and runs in the log
permit_checker  checks the limits across all workers
service         the external service, which checks the lease of each caller
observer        runs the checkers of the servers
worker_observer checks the memory of the workers
deployment      puts these together, for random seeds and for scenarios
faults          draws the settings and the faults of the workers
"""
