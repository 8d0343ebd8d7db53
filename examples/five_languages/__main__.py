"""Open an engine with its HTTP API, start four step workers, run the workflow and check it."""

import os
import socket
import subprocess
import sys
from contextlib import ExitStack
from datetime import datetime
from decimal import Decimal
from pathlib import Path

import fusee
from examples.five_languages.workflow import Parcel, relay

HERE = Path(__file__).parent
ROOT = HERE.parent.parent
WORKERS: list[list[str | Path]] = [
    ["node", HERE / "typescript/dist/worker.js"],
    [ROOT / "build/go_worker"],
    ["java", "-jar", HERE / "java/target/worker.jar"],
    [ROOT / "rust/target/debug/worker"],
]
# A float can hold neither number, the time crosses a leap day, and the bytes are not UTF-8.
FIRST = Parcel(
    2**53 + 1,
    Decimal("12345678901234567.80"),
    datetime.fromisoformat("2028-02-26T23:59:59.998Z"),
    b"\x00\xfb\xff",
)
EXPECTED = Parcel(
    2_188_749_418_902_061_299,
    Decimal("12345678901234568.30"),
    datetime.fromisoformat("2028-03-03T00:00:00.003Z"),
    b"JT\xff\xfb\x00PGR",
)


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def main() -> None:
    """Print the parcel after each step. Exit with 1 unless the last one is as expected."""
    address = free_address()
    variables = os.environ | {"FUSEE_COMMAND": str(Path(sys.executable).with_name("fusee"))}
    engine = fusee.Engine.open(":memory:", workflows=[relay], api=address)
    with engine, ExitStack() as workers:
        for command in WORKERS:
            worker = subprocess.Popen([*command, f"http://{address}"], env=variables)
            workers.enter_context(worker)
            workers.callback(worker.terminate)
        route = engine.sync.start(relay, "parcel-1", FIRST).result(timeout="2m")

    for name, parcel in {"input": FIRST, **route}.items():
        due = parcel.due.isoformat(timespec="milliseconds")
        print(f"{name:10}  {parcel.serial:19}  {parcel.value}  {due}  {parcel.seal!r}")
    # Unlike ==, repr also compares the decimal's trailing zero and the time's zone.
    if repr(route["rust"]) != repr(EXPECTED):
        sys.exit(f"the result is wrong; it should be {EXPECTED}")
    print("the result is exact")


if __name__ == "__main__":
    main()
