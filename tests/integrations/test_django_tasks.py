"""The backend for `django.tasks`: gunicorn enqueues and reads, and `fusee_tasks` runs."""

import os
import signal
import subprocess
import sys
import time
from contextlib import closing

import pytest
import sqlalchemy as sa

from cluster.local.ports import free_ports
from tests.integrations.apps import plain_engine
from tests.integrations.django_site import BACKEND, Site
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow]

DUMMY = {"BACKEND": "django_tasks.backends.dummy.DummyBackend"}
SECRET = "a secret of the customer"


@pytest.fixture
def site(tmp_path_factory, url):
    with closing(Site(tmp_path_factory.mktemp("d"), url)) as opened:  # Short, for the sockets.
        yield opened


def column(url, statement):
    with plain_engine(url).connect() as connection:
        return connection.scalars(sa.text(statement)).all()


def wait_for_delivery(url):
    wait_until(lambda: not column(url, "SELECT id FROM fusee_outbox"), every_s=0.05)


def fusee(site, *arguments):
    return site.run("fusee.cli", *arguments).stdout


def test_tasks_have_the_results_that_django_describes(site, url):
    site.configure(queues=["default", "mail"])
    site.migrate()
    site.serve()
    given = [[1, 2**70, 1e300, "é\0", None, {"$ref": [], "$t": "x"}], {"kwargs": {"1": True}}]
    echo = site.enqueue("echo", *given[0], kwargs=given[1], queue_name="mail")
    undone = site.enqueue("echo", post="never", rolls_back=True)

    waiting = site.result(echo)
    assert (waiting["status"], waiting["given"], waiting["attempts"]) == ("READY", given, 0)
    assert "fusee_tasks" in site.result(undone)["text"]

    site.command()
    done = site.reached(echo)
    assert (done["status"], done["value"], done["given"]) == ("SUCCESSFUL", given, given)
    assert (done["task"], done["queue"], done["attempts"]) == ("echo", "mail", 1)
    assert done["times"][:1] == waiting["times"]
    assert done["times"][0] <= done["times"][1] <= done["times"][2]
    for unknown in (undone, "no such ID\0"):
        assert site.result(unknown)["status"] == "TaskResultDoesNotExist"

    assert site.value(site.enqueue("count_posts", post="first")) == 1
    own = site.enqueue("own_context", priority=7)
    assert site.value(own) == [1, own, 7]
    assert site.value(site.value(site.enqueue("follow_up"))) == [["later"], {}]
    large = "x" * 1_500_000
    assert site.value(site.enqueue("echo", large)) == [[large], {}]

    for how, name, text in [
        ("exit", "RuntimeError", "SystemExit(3)"),
        ("value", "TypeError", "Unsupported type"),
        ("raise", "Rejected", 'raise Rejected("no room")'),
    ]:
        ((error, traceback),) = site.reached(failed := site.enqueue("fail", how))["errors"]
        assert error == name
        assert text in traceback
    notes = [line.split() for line in (site.directory / "notes").read_text().splitlines()]
    for result_id, end in [(echo, "SUCCESSFUL"), (failed, "FAILED")]:
        signalled = [status for one, status in notes if one == result_id]
        assert signalled == ["READY", "RUNNING", end]


def test_priorities_delays_and_the_actions_of_an_operator(site, url):
    site.configure(concurrency=1, settings={"USE_TZ": False, "TIME_ZONE": "Asia/Tokyo"})
    site.migrate()
    site.serve()
    due = time.time() + 3600
    overdue = site.enqueue("clock", run_after=due)
    with plain_engine(url).begin() as connection:  # The row has waited for that hour.
        connection.execute(sa.text("UPDATE fusee_outbox SET created_us = created_us - 3600000000"))
    distant = site.enqueue("echo", "tomorrow", run_after=due)
    long = site.enqueue("echo", "x" * 500_000, run_after=due)
    site.command()
    assert site.value(overdue) < due

    soon = time.time() + 1
    assert site.value(site.enqueue("clock", run_after=soon)) >= soon
    waiting = site.result(distant)
    assert (waiting["status"], waiting["given"]) == ("READY", [["tomorrow"], {}])
    assert (site.result(long)["status"], site.result(long)["task"]) == ("READY", "echo")

    blocking = site.enqueue("publish", "a")
    site.reached(blocking, "RUNNING")
    low, high = site.enqueue("clock"), site.enqueue("clock", priority=9)
    wait_for_delivery(url)
    assert site.result(high)["status"] == "READY"
    fusee(site, "runs", "cancel", blocking)
    fusee(site, "runs", "terminate", distant, "--yes")

    assert site.value(high) < site.value(low)
    assert site.reached(blocking)["errors"][0][0] == "WorkflowCancelled"
    assert site.reached(distant)["errors"][0][0] == "WorkflowTerminated"


def test_every_committed_task_runs_across_kills(site, url):
    site.configure(concurrency=2)
    site.migrate()
    web, command = site.serve(), site.command()
    finished = site.enqueue("clock")
    value = site.value(finished)
    ids = [site.enqueue("publish", f"p{n}", post=f"p{n}") for n in range(6)]
    site.began("p0")
    wait_for_delivery(url)

    site.kill(command)
    ids += [site.enqueue("publish", f"p{n}", post=f"p{n}") for n in range(6, 12)]
    site.enqueue("publish", "never", post="never", rolls_back=True)
    site.kill(web)
    site.serve()
    command = site.command()
    site.began("p0", 2)
    site.kill(command)
    site.go()
    site.command()

    assert [site.value(one) for one in ids] == 12 * [1]
    assert site.value(finished) == value
    titles = column(url, "SELECT title FROM blog_post ORDER BY id")
    assert titles == [f"published p{n}" for n in range(12)]
    assert not list(site.directory.glob("never.*"))


def test_a_deploy_lets_tasks_finish_and_a_task_that_came_too_early_can_be_retried(site):
    site.configure(queues=["default", "mail"], engine={"drain": "2m"})
    site.migrate()
    site.serve()
    old = site.command(BLOG_BUILD="old")
    early = site.enqueue("added")
    ((error, traceback),) = site.reached(early)["errors"]
    assert error.startswith("InvalidTask")
    assert "blog.tasks.added is no task" in traceback
    running = site.enqueue("publish", "a", post="a")
    site.began("a")

    old.send_signal(signal.SIGTERM)
    wait_until(lambda: site.result(running)["status"] == "EngineError", every_s=0.05)
    site.go()
    assert old.wait(120) == 0
    in_removed_queue = site.enqueue("echo", queue_name="mail")
    site.configure()
    site.command()

    assert site.value(running) == 1
    assert site.began("a") == [old.pid]
    assert site.value(in_removed_queue) == [[], {}]
    fusee(site, "runs", "retry", early)
    assert site.value(early) == "new"
    assert "plain was called" not in (site.directory / "notes").read_text()


def test_a_second_backend_has_its_own_database_and_engine(site, url):
    other = {"ENGINE": "django.db.backends.sqlite3", "NAME": "other.db"}
    options = {"database": "other", "engine": {"dir": "other"}}
    tasks = {"default": {"BACKEND": BACKEND}, "second": {"BACKEND": BACKEND, "OPTIONS": options}}
    databases = {"default": site.database, "other": other}
    site.configure(settings={"DATABASES": databases, "TASKS": tasks})
    site.migrate()
    site.run("django", "migrate", "--database=other")
    site.serve()
    first, second = site.enqueue("echo"), site.enqueue("echo", backend="second")
    assert column(url, "SELECT workflow_id FROM fusee_outbox") == [first]

    site.begin("django", "fusee_tasks", "--backend=second")

    wait_until(
        lambda: site.post("result", result_id=second, backend="second")["status"] == "SUCCESSFUL",
        every_s=0.1,
    )
    assert site.result(first)["status"] == "READY"


def start_server(site):
    site.begin("fusee.cli", "server", "--dir", "data")
    return [site.command(), site.command()]


def start_group(site):
    addresses = {name: f"127.0.0.1:{port}" for name, port in zip("abc", free_ports(3), strict=True)}
    replicas = ",".join(f"{name}={address}" for name, address in addresses.items())
    commands = [
        site.command(FUSEE_DIR=name, FUSEE_CLUSTER_ME=name, FUSEE_CLUSTER_REPLICAS=replicas)
        for name in addresses
    ]
    fusee(site, "cluster", "init", "--seed", ",".join(addresses.values()), "--timeout", "2m")
    return commands


@pytest.mark.parametrize("mode", ["group", "server"])
def test_encrypted_tasks_go_on_in_another_process(site, url, mode):
    key = site.directory / "key"
    key.write_text(os.urandom(32).hex())
    key.chmod(0o600)
    engine = {"encryption_key_file": str(key)}
    if mode == "server":
        engine["dir"] = f"fusee+unix://{site.directory}/data/server.sock"
    site.configure(engine=engine)
    site.migrate()
    web = site.serve()
    secret, moving = site.enqueue("echo", SECRET), site.enqueue("publish", "a", post="a")
    rows = column(url, "SELECT request FROM fusee_outbox")
    assert [SECRET.encode() in bytes(row) for row in rows] == [False, False]

    commands = start_server(site) if mode == "server" else start_group(site)
    first = site.began("a")[0]
    wait_for_delivery(url)
    (victim,) = (one for one in commands if one.pid == first)
    site.kill(victim)
    site.began("a", 2)
    site.go()
    if mode == "group":  # A web process asks the replica of its own host.
        site.kill(web)
        site.configure(engine=engine | {"dir": "abc"[commands.index(victim) - 1]})
        site.serve()

    assert site.value(moving) == 1
    assert site.value(secret) == [[SECRET], {}]
    files = [one for one in site.directory.rglob("*") if one.is_file()]
    assert not [one for one in files if SECRET.encode() in one.read_bytes()]


def test_celery_can_import_the_module_tasks_where_django_has_no_tasks():
    code = """if True:
        import django, sys
        django.VERSION = (5, 2, 0, "final", 0)
        sys.modules["django.tasks"] = sys.modules["django_tasks"] = None
        from fusee.integrations.django import tasks
        print("imported")
        tasks.Backend
    """

    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)

    assert done.stdout == "imported\n"
    assert "pip install 'django-tasks>=0.12'" in done.stderr


@pytest.mark.parametrize(
    ("options", "advice"),
    [
        ({"workers": 4}, "the options are concurrency, database, engine"),
        ({"queues": []}, "QUEUES must list"),
        ({"engine": {"directory": "x"}}, "unknown setting 'directory'"),
        ({"settings": {"TASKS": {"default": DUMMY}}}, "set TASKS['default']['BACKEND']"),
        ({}, "manage.py migrate"),
    ],
)
def test_the_command_says_what_to_correct(site, options, advice):
    site.configure(**options)

    done = site.run("django", "fusee_tasks", check=False)

    assert done.returncode == 1
    assert advice in done.stderr
