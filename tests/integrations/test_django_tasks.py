"""The backend for `django.tasks`: gunicorn enqueues and reads, and `fusee_tasks` runs."""

import os
import signal
import subprocess
import sys
import time
from contextlib import closing
from functools import partial

import pytest
import sqlalchemy as sa

from cluster.local.ports import free_ports
from fusee import Context, Engine, workflow
from tests.integrations.apps import plain_engine
from tests.integrations.django_site import BACKEND, Site
from tests.support.waiting import wait_until
from tests.web.test_overview import command_ui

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
    notes = [line.split() for line in site.notes()]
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


def test_a_deploy_lets_tasks_finish_and_a_task_that_came_too_early_waits_without_a_slot(site):
    site.configure(queues=["default", "mail"], concurrency=1, engine={"drain": "2m"})
    site.migrate()
    web = site.serve()
    old = site.command(BLOG_BUILD="old")
    early = [site.enqueue("added"), site.enqueue("greet", "Ann", "hey"), site.enqueue("added")]
    assert site.value(site.enqueue("greet", "Ben")) == "hi Ben"
    mistake = site.reached(site.enqueue("greet"))
    assert mistake["errors"][0][0] == "TypeError"
    wait_until(lambda: "blog.tasks.added is no task" in fusee(site, "runs", "show", early[0]))
    site.cancel(unwanted := early.pop())
    assert site.reached(unwanted)["errors"][0][0] == "WorkflowCancelled"
    running = site.enqueue("publish", "a", post="a")
    site.began("a")
    in_removed_queue = site.enqueue("echo", queue_name="mail")

    site.kill(web)
    site.serve(BLOG_BUILD="old")
    waiting = [site.result(one) for one in early]
    assert [(one["status"], one["task"], one["attempts"]) for one in waiting] == [
        ("READY", "added", 0),
        ("READY", "greet", 0),
    ]
    old.send_signal(signal.SIGTERM)
    wait_until(lambda: site.result(running)["status"] == "EngineError", every_s=0.05)
    site.go()
    assert old.wait(120) == 0
    site.configure()
    site.command()

    assert site.value(running) == 1
    assert site.began("a") == [old.pid]
    assert site.value(in_removed_queue) == [[], {}]
    assert [site.value(one) for one in early] == ["new", "hey Ann"]
    assert [site.result(one)["attempts"] for one in early] == [1, 1]
    assert not site.result(early[0])["errors"]
    assert "plain was called" not in site.notes()


def test_commands_take_only_their_own_backends_queues_and_tasks(site):
    engine = {"dir": f"fusee+unix://{site.directory}/data/server.sock"}
    backend = {"BACKEND": BACKEND, "QUEUES": [], "OPTIONS": {"engine": engine, "concurrency": 1}}
    site.configure(settings={"TASKS": {"default": backend, "second": backend}})
    site.migrate()
    site.serve()
    site.begin("fusee.cli", "server", "--dir", "data")
    site.command("--queue=default", BLOG_MACHINE="old", BLOG_BUILD="old")
    gpu = site.enqueue("place", queue_name="gpu")
    assert site.value(site.enqueue("place"))[0] == "old"
    assert site.result(gpu)["status"] == "READY"

    second = site.command("--backend=second", "--threads", BLOG_MACHINE="second")
    other = site.enqueue("place", backend="second", queue_name="any name")
    read = partial(site.post, "result", result_id=other, backend="second")
    assert wait_until(lambda: read().get("value"), every_s=0.1) == ["second", second.pid]
    assert site.result(gpu)["status"] == "READY"
    command = site.command("--queue=gpu", "--queue=default", BLOG_MACHINE="gpu")
    machine, pid = site.value(gpu)
    assert (machine, pid != command.pid) == ("gpu", True)

    added = [site.enqueue("added") for _ in range(6)]
    assert [site.value(one) for one in added] == 6 * ["new"]
    later = [site.enqueue("place", queue_name="gpu") for _ in range(6)]
    assert {site.value(one)[0] for one in later} == {"gpu"}


def test_a_decorated_task_waits_only_for_a_build_that_it_needs(site):
    site.migrate()
    site.serve()
    old = site.command("--threads", BLOG_BUILD="old")
    newer = site.enqueue("sign", kwargs={"author_id": 7, "language": "de"})

    # Only the old build has the decorator that completes this call.
    assert site.value(site.enqueue("review", "a")) == "a by author 0"
    wait_until(lambda: f"{newer} RUNNING" in site.notes())
    shown = partial(fusee, site, "runs", "show", newer)
    wait_until(lambda: "handed it back" in shown() or site.result(newer)["errors"], every_s=0.2)
    assert site.result(newer)["status"] == "READY"
    assert "unexpected keyword argument 'language'" in shown()
    with command_ui(site.directory / ".fusee") as browser:
        cause = "It needs another process, because a step worker has handed it back"
        wait_until(lambda: cause in browser.text("run", id=newer), every_s=0.1)
    status = site.run("fusee.cli", "cluster", "status", check=False).stdout
    assert "its processes lack the code of default, or cannot read the input" in status
    assert site.notes().count(f"{newer} RUNNING") == 1

    site.kill(old)
    site.command("--threads")
    done = site.reached(newer)
    assert (done["value"], done["attempts"], done["errors"]) == ("author 7 in de", 1, [])
    mistaken = site.enqueue("sign", kwargs={"colour": "red"})
    assert site.reached(mistaken)["errors"][0][0] == "TypeError"

    site.serve(BLOG_BUILD="old")  # An error in the task's body is no reason to hand it back.
    broken = site.enqueue("sign", kwargs={"language": "broken"})
    assert site.reached(broken)["errors"][0][0] == "TypeError"
    assert site.notes().count("signed in broken") == 1


def test_a_task_that_kills_its_process_or_overruns_fails_alone(site):
    once, short = {"at_most_once": True, "retry": {}}, {"timeout": "2s"}
    site.configure(["default", "once", "short"], policies={"once": once, "short": short})
    site.migrate()
    site.serve()
    site.command()
    neighbour = site.enqueue("publish", "a", post="a")
    site.began("a")

    fatal, single = site.enqueue("die", "x"), site.enqueue("die", "y", queue_name="once")
    endless = site.enqueue("publish", "b", queue_name="short")

    for one in (fatal, single):
        assert [name for name, _ in site.reached(one)["errors"]] == ["ChildProcessError"]
    assert (site.notes().count("x dies"), site.notes().count("y dies")) == (3, 1)
    assert site.reached(endless)["errors"][0][0] == "StepTimeout"
    processes = [f"/proc/{one.suffixes[1][1:]}" for one in site.directory.glob("b.*.began")]
    wait_until(lambda: not any(map(os.path.exists, processes)))
    site.go()
    assert site.value(neighbour) == 1
    assert len(site.began("a")) == 1


def test_retries_wait_without_a_slot_and_keep_their_key(site):
    quick, slow = {"retry": {"initial": 0.1}}, {"retry": {"initial": "1h"}}
    tasks = {"blog.tasks.die": {"retry": {"attempts": 2, "initial": 0}}, "blog.tasks.fail": slow}
    site.configure(concurrency=1, policies={"default": quick}, tasks=tasks)
    site.migrate()
    site.serve()
    site.command()
    waiting = site.enqueue("fail", "raise")
    third, never, final = (site.enqueue("flaky", *args) for args in [(2,), (3,), (1, True)])

    assert site.value(third) == [f"{third}/1/1", 3, 2]
    done = site.result(third)
    assert (done["attempts"], [name for name, _ in done["errors"]]) == (3, 2 * ["Rejected"])
    errors = site.reached(never)["errors"]
    assert [name for name, _ in errors] == 3 * ["Rejected"]
    assert all(f"attempt {number}" in text for number, (_, text) in enumerate(errors, 1))
    assert [name for name, _ in site.reached(final)["errors"]] == ["Missing"]
    assert site.reached(site.enqueue("die", "x"))["attempts"] == 2
    found = site.result(waiting)
    assert (found["status"], found["attempts"], len(found["errors"])) == ("READY", 1, 1)
    site.cancel(waiting)
    assert [name for name, _ in site.reached(waiting)["errors"]] == [
        "Rejected",
        "WorkflowCancelled",
    ]


def test_code_cancels_a_task_in_the_outbox_in_its_queue_and_in_its_process(site, url):
    site.configure(concurrency=1)
    site.migrate()
    site.serve()
    unsent = site.enqueue("publish", "never", run_after=time.time() + 3600)
    site.cancel(unsent)
    assert site.result(unsent)["status"] == "FAILED"
    site.command()
    running, queued = site.enqueue("publish", "a"), site.enqueue("publish", "never")
    last = site.enqueue("echo")
    site.began("a")

    site.cancel(queued)
    site.cancel(running)

    assert site.value(last) == [[], {}]
    site.cancel(last)
    assert site.result(last)["status"] == "SUCCESSFUL"
    wait_for_delivery(url)
    for one in (unsent, queued, running):
        assert [name for name, _ in site.reached(one)["errors"]] == ["WorkflowCancelled"]
    assert not list(site.directory.glob("never.*"))


def stored_step(call: dict, args: list, kwargs: dict): ...


@workflow(name="django.task")
async def of_release_0_6(ctx: Context, call: dict, args: list, kwargs: dict) -> object:
    """Record the step of a task, under another name if the task has an argument."""
    unserved = ctx.options(name=args[0] if args else call["task"], pool="none")
    return await unserved.step(stored_step, call, args, kwargs)


def test_an_open_run_of_release_0_6_finishes_and_a_held_one_is_not_running(site):
    call = {"task": "blog.tasks.echo", "backend": "default", "queue": "default", "priority": 0}
    call |= {"enqueued_at": "2026-01-01T00:00:00Z", "run_after": None}
    begun, held = (f"task-{digit * 32}" for digit in "01")
    with Engine.open(site.directory / ".fusee", workflows=[of_release_0_6]) as engine:
        for result_id, args in [(begun, []), (held, ["another step"])]:
            run = engine.sync.start(of_release_0_6, result_id, call, args, {})
            wait_until(run.describe, lambda info: info.pending)
    site.migrate()
    site.serve()

    site.command()

    assert site.value(begun) == [[], {}]
    wait_until(lambda: "nondeterminism" in fusee(site, "runs", "show", held))
    assert site.result(held)["status"] == "READY"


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
        ({"queues": "mail"}, "QUEUES is a list"),
        ({"policies": {"mail": {}}}, "'mail', which is not in QUEUES"),
        ({"tasks": {"blog.tasks.echo": {"retries": 3}}}, "has no option 'retries'"),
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
