"""The queues level: queues and debounced starts."""
