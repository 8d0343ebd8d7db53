"""Long tests of a local group under faults of real processes, links and disks.

__main__    injects faults drawn from a seed while orders flow
faults      the faults
logs        checks the replicas' logs at the end
"""
