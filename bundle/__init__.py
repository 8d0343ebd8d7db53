"""Builds the *bundle*: a `fusee` command with its own Python. docs/install.md describes it.

bin/fusee        the launcher, compiled from launcher.c
libexec/python   conda-forge's Python, outside bin/ so that it stays off the user's PATH
lib/             its shared libraries, its standard library, Fusee and the dependencies
share/           CA certificates
licenses/        an index of the components, and their licences
"""
