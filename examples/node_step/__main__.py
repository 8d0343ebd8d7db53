"""Open an engine with its HTTP API, start the Node program, and bill three customers."""

import shutil
import subprocess
import sys
from decimal import Decimal
from pathlib import Path

import fusee
from examples.node_step.workflow import Invoice, bill, progress

INVOICES = [
    Invoice("Ada", "en-US", Decimal("1234.50"), "USD"),
    Invoice("Emmy", "de-DE", Decimal("99.90"), "EUR"),
    Invoice("Alan", "en-GB", Decimal(10), "pounds"),
]


def main(address: str = "127.0.0.1:7118") -> None:
    """Print the progress and the result of each run."""
    node = shutil.which("node") or sys.exit("this example needs Node 26 or later on the PATH")
    command = [node, str(Path(__file__).with_name("worker.mjs")), f"http://{address}"]
    engine = fusee.Engine.open(":memory:", workflows=[bill], api=address)
    with engine, subprocess.Popen(command) as worker:
        try:
            runs = [engine.sync.start(bill, f"bill-{one.customer}", one) for one in INVOICES]
            for run in runs:
                print(f"{run.latest(progress)}: {run.result()}")
        finally:
            worker.terminate()


if __name__ == "__main__":
    main(*sys.argv[1:])
