"""One worker's process: the shop's application under uvicorn, connected to a server.

python -m cluster.local.worker fusee+unix:///path/to/server.sock PORT
"""

from __future__ import annotations

import sys

import uvicorn

from cluster.local.app import WORKFLOWS, app_around
from cluster.local.children import end_with_parent
from fusee import Engine


def serve(url: str, port: int) -> None:
    """Serve on loopback until the process is stopped."""
    end_with_parent()
    app = app_around(lambda: Engine.open(url, workflows=WORKFLOWS, on_stop="exit"))
    uvicorn.run(app, host="127.0.0.1", port=port, log_level="warning", access_log=False)


if __name__ == "__main__":
    serve(sys.argv[1], int(sys.argv[2]))
