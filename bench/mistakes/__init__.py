"""What typical mistakes and deploys do to a run, on Fusee, Temporal and DBOS."""
