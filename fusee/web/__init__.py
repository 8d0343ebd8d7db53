"""The HTTP API and the web UI. They need the extra `web`.

Both are ASGI applications that send requests to a `WebTarget`, and both stand behind one
`RequestGuard`. An application mounts them, or `WebServer` serves them from a thread of its own.
"""

from importlib.util import find_spec

from fusee.base.errors import ConfigError


def is_installed() -> bool:
    """Return whether the libraries of the extra `web` are installed."""
    return all(map(find_spec, ("starlette", "jinja2", "uvicorn")))


def require_installed() -> None:
    """Raise `ConfigError` unless the libraries of the extra `web` are installed."""
    if not is_installed():
        raise ConfigError(
            "the web UI and the HTTP API need Starlette, Jinja2 and uvicorn; install Fusee with its"
            " extra `web`, for example with: pip install '.[web]'"
        )
