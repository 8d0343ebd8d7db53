"""Health probes: the checks, their HTTP pages, and the server and ASGI application for them."""
