"""Feed a store from a reproducible log, and print each batch that it has applied."""

from __future__ import annotations

import sys
from pathlib import Path
from random import Random

from fusee.store.location import FileLocation
from fusee.store.validation import open_database
from sim.store.run_log import GROUP_ID, RunLog

BATCHES = 600


def written_log() -> RunLog:
    """Return a log of 25 MiB, so that the WAL is copied into the file now and then."""
    log, random = RunLog(), Random("a log")
    while len(log.batches) < BATCHES:
        name = str(random.randrange(300))
        if not log.is_open(name):
            log.start(name, retention_s=60)
        elif random.random() < 0.2:
            log.close(name)
        else:
            log.work(name, random.randbytes(random.choice((10, 500, 20_000))))
        if random.random() < 0.2:
            log.now_us += random.randrange(10_000_000)
            log.mark()
    return log


def main() -> None:
    batches, random = written_log().batches, Random(sys.argv[2])
    database = open_database(FileLocation(Path(sys.argv[1])), GROUP_ID, base_op=0)
    print("ready", flush=True)
    while (applied := database.state.applied_op) < len(batches):
        size = random.randrange(1, 12)
        database.apply(batches[applied : applied + size], is_savepoint=random.random() < 0.1)
        print(database.state.applied_op, flush=True)
    database.close()


if __name__ == "__main__":
    main()
