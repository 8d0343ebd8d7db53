"""Benchmarks. README.md in this directory lists them, and METHOD.md explains how they measure."""
