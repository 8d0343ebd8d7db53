"""The benchmarks of server mode: `python -m bench.server`."""
