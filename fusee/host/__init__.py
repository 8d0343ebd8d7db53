"""`fusee host`: an engine whose workflows and steps are in its parent process, the *program*.

docs/contribute/host-protocol.md specifies the messages. Each workflow and step of the program has a
proxy in Python, which makes the program's calls on an ordinary `Context`. The journal, replay,
retries and limits are therefore those of a Python application.
"""
