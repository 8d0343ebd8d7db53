"""The proof: each transfer is applied exactly once, and exactly the committed orders have runs."""

import asyncio
import json
import signal
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress
from itertools import count

import pytest
import sqlalchemy as sa
from click.testing import CliRunner

from fusee.cli.main import cli
from tests.integrations.apps import (
    FLAVOURS,
    HAS_POSTGRESQL,
    needs_postgresql,
    on_sqlite,
    with_one_driver,
)
from tests.integrations.ledger import Ledger
from tests.support import children
from tests.support.groups.order_group import order_group

pytestmark = [pytest.mark.real, pytest.mark.slow]
STORE_RESULT = "INSERT INTO fusee_results" if HAS_POSTGRESQL else "UPDATE fusee_results SET"
WITH_BUG = """
import sys, sim.bug_injection, sim.bugs
sim.bug_injection.install(sim.bugs.load(sys.argv[1]))
from tests.integrations.ledger import main
main(*sys.argv[2:])
"""


@pytest.fixture
def ledger(app):
    ledger = Ledger(app)
    ledger.create_tables()
    return ledger


def runs_at(*target):
    listed = CliRunner().invoke(cli, ["runs", "list", *target, "--limit", "1000", "-o", "json"])
    assert listed.exit_code == 0, listed.stderr
    return [(run["id"], run["status"]) for run in json.loads(listed.stdout)["runs"]]


def swept(ledger, directory, *program, prefix=""):
    """Kill a process at each point. Return those points, and what the judge finds."""
    app = ledger.app
    command = [sys.executable, *program, "sweep", app.flavour, app.url, directory, prefix]
    done = subprocess.run(
        command, env=children.environment(), capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines(), ledger.violations(runs_at("--dir", str(directory)))


@pytest.mark.parametrize("app", FLAVOURS if HAS_POSTGRESQL else FLAVOURS[:1], indirect=True)
def test_a_kill_at_any_point_breaks_nothing(ledger, tmp_path):
    points, violations = swept(ledger, tmp_path / "data", "-m", "tests.integrations.ledger")

    assert violations == []
    assert {
        "after INSERT INTO fusee_outbox #4",
        "committed UPDATE fusee_outbox SET #1",
        "before DELETE FROM fusee_outbox #1",
        "after UPDATE accounts SET #1",
        f"committed {STORE_RESULT} #2",
    } <= set(points)


@on_sqlite
@with_one_driver
@pytest.mark.parametrize(
    ("bug", "points", "finding"),
    [
        ("stored_result_overwritten", "committed", "is booked 2 times"),
        # A kill in a step could lose only the signal, and the sweep would wait for its run.
        ("row_deleted_before_delivery", "committed DELETE", "has committed, but has no run"),
    ],
)
def test_the_kills_show_a_planted_bug(ledger, tmp_path, bug, points, finding):
    _, violations = swept(ledger, tmp_path / "data", "-c", WITH_BUG, bug, prefix=points)

    assert any(finding in violation for violation in violations)


@contextmanager
def placing_orders(ledger):
    """Place orders from a process without an engine. Every fourth rolls back."""
    is_over = threading.Event()

    def place():
        for number in count():
            with suppress(sa.exc.OperationalError):  # The table of orders shows what has committed.
                asyncio.run(ledger.place(f"order-{number}", number, commits=number % 4 > 0))
            if is_over.wait(0.06 if number < 600 else 1):
                return

    thread = threading.Thread(target=place)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


@needs_postgresql
@with_one_driver
def test_failovers_and_a_restart_of_the_database_break_nothing(ledger, postgresql, tmp_path):
    """Each replica has another library, and all of them run relays."""

    def start(name):
        members = ",".join(f"{one}={address}" for one, address in group.addresses.items())
        flavour = FLAVOURS[list(group.addresses).index(name)]
        arguments = [flavour, ledger.app.url, str(tmp_path / name), name, members]
        group.start_python(name, ["-m", "tests.integrations.ledger", "replica", *arguments])

    def progress():
        booked = len(ledger.app.entries())
        group.until(lambda: len(ledger.app.entries()) >= booked + 10)

    def leader():
        found = group.document("status").get("primary")
        return found and list(group.addresses)[found["replica"]]

    def primary():
        group.until_healthy()
        progress()
        while not (name := leader()):
            group.until_healthy()
        return name

    with order_group(tmp_path) as group:
        for name in group.addresses:
            start(name)
        group.until_blank(*group.addresses)
        assert group.command("init").exit_code == 0
        with placing_orders(ledger):
            for _ in range(2):
                group.kill(name := primary())
                progress()
                start(name)
            paused = group.processes[name := primary()]
            paused.send_signal(signal.SIGSTOP)
            group.until(lambda: leader() not in (None, name))
            paused.send_signal(signal.SIGCONT)
            primary()
            with postgresql.outage():
                group.command("failover", "--yes", "--grace", "0.5")
            postgresql.run("SELECT 1")
            progress()
        group.until(ledger.is_outbox_empty)
        group.until(lambda: all(how != "running" for _, how in runs_at("--seed", group.seeds)))

        assert ledger.violations(runs_at("--seed", group.seeds)) == []
