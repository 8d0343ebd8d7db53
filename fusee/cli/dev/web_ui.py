"""The web UI of `fusee dev`. The engine runs even if the UI cannot."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from fusee.base.errors import ConfigError
from fusee.cli.output import print_warning

if TYPE_CHECKING:
    from fusee.embed.engine import Engine

_HOST = "127.0.0.1"


def serve_ui(engine: Engine, port: int) -> str | None:
    """Serve the UI at a port, or at a free one if that is taken. Return its URL, if it runs."""
    logging.getLogger("uvicorn").setLevel(logging.WARNING)  # The banner reports the address.
    try:
        try:
            return engine.frontend.serve_ui((_HOST, port))
        except OSError as error:
            print_warning(f"{error.strerror}; the web UI uses another port")
            return engine.frontend.serve_ui((_HOST, 0))
    except (ConfigError, OSError) as error:
        print_warning(f"running without the web UI: {error}")
        return None
