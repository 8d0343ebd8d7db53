"""Benchmarks. README.md in this directory lists them, and METHOD.md explains how they measure."""

# Released manuals name commands such as `python -m bench.children`, without the folder.
__path__.append(f"{__path__[0]}/features")
