"""Turns saved results into the tables, plots and sentences that `bench.report` publishes."""
