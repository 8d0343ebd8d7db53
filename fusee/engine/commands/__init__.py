"""The engine's side of client requests: start, signal, query and delete."""
