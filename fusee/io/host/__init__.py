"""The host process: clocks, threads, forks and the interpreter lock."""
