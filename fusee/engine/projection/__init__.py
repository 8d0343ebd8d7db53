"""Apply committed batches to the run table and to the rows of the run store."""
