"""One replica's process: the shop's application under uvicorn, with one worker.

    python -m cluster.local.replica a --dir DIR --web 127.0.0.1:8000 --listen 127.0.0.1:7101 \
        --group a=127.0.0.1:7001,b=127.0.0.1:7002,c=127.0.0.1:7003

Only one process can open a directory, so each replica has a single worker. SIGTERM shuts the
replica down cleanly.
"""

from __future__ import annotations

import argparse

import uvicorn

from cluster.local.app import OpenEngine, make_app, open_engine
from cluster.local.children import end_with_parent
from fusee import Cluster
from fusee.base.addresses import split_address


def serve(opens: OpenEngine = open_engine) -> None:
    """Parse the command line, and serve until the process is stopped."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("name")
    parser.add_argument("--dir", required=True)
    parser.add_argument("--web", required=True)
    parser.add_argument("--listen", required=True)
    parser.add_argument("--group", required=True)
    given = parser.parse_args()
    end_with_parent()
    replicas = dict(member.split("=") for member in given.group.split(","))
    # The namespaces' addresses are not loopback, but they are private, so TLS is not needed.
    cluster = Cluster(given.name, replicas, name="shop", listen=given.listen, plain=True)
    host, port = split_address(given.web)
    app = make_app(given.dir, cluster, opens)
    uvicorn.run(app, host=host, port=port, log_level="warning", access_log=False)


if __name__ == "__main__":
    serve()
