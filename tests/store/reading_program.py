"""Has a database open, as an operator's `sqlite3` would, until it is interrupted."""

from __future__ import annotations

import signal
import sqlite3
import sys
from contextlib import closing

if __name__ == "__main__":
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    with closing(sqlite3.connect(sys.argv[1])) as connection:
        connection.execute("SELECT count(*) FROM runs").fetchall()
        print("ready", flush=True)
        signal.sigwait({signal.SIGTERM})
        print(*connection.execute("SELECT count(*) FROM runs").fetchone())
