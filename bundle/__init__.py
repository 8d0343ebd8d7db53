"""Builds the *bundle*: a `fusee` command with its own Python. docs/install.md describes it.

bin/fusee           the launcher, compiled from launcher.c
libexec/python      the launcher for plain Python, outside bin/ so that it stays off the user's PATH
libexec/python3.15  conda-forge's Python
libexec/ld.so       the loader for a machine without glibc
lib/glibc/          the C library for such a machine
lib/                Python's shared libraries, its standard library, Fusee and the dependencies
share/              CA certificates
licenses/           an index of the components, and their licences
"""
