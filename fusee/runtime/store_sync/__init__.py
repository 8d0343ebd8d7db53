"""Feed committed batches to the run store, and slow the engine down when the store lags."""
