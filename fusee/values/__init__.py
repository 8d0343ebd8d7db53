"""The values and errors of workflows, and the bytes that records hold of them.

- `codec`: converts arguments and results to payloads and back.
- `failure`: records exceptions and rebuilds them.
- `main_module`: finds a recorded class whose module has had another name, such as a script's.
"""
