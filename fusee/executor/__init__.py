"""Run step functions in tasks, threads or worker processes."""
