"""Tools that run, test and monitor real groups of replicas."""
