"""Kills the process that runs a conversation, once in each of its model requests and tool calls.

An *application* is a module with `async def converse(ctx)`, which is workflow code and returns JSON
values. Its model client uses `model_url()`, and each of its tools begins with `note_call(label)`.
It may also have `around()`, an async context manager that is open while its engine is, and
`async def observe(run)`, whose value is compared like the result.

    with Killer("tests.agents.my_application", script, directory) as killer:
        result, observed = killer.check("group", parallel={"weather Oslo", "weather Rome"})

A framework takes seconds to import, so one process imports the application and forks each engine.
"""

import asyncio
import fcntl
import gc
import importlib
import json
import os
import signal
import subprocess
import sys
import traceback
from collections import Counter
from contextlib import nullcontext, suppress
from functools import cached_property, partial
from itertools import groupby
from pathlib import Path

import fusee
from tests.agents.model_server import ModelServer
from tests.support import children

MODES = ("standalone", "group", "server")
URL_VARIABLE, DIRECTORY_VARIABLE = "KILLS_MODEL_URL", "KILLS_DIRECTORY"
LIFE_SECONDS = 90
"""Ends an engine whose run hangs or is held."""


def model_url():
    """Return the model server's URL. Nothing listens on the default, which serves for imports."""
    return os.environ.get(URL_VARIABLE, "http://127.0.0.1:9/v1")


def note_call(label, directory=None):
    """Note a call. The first time that a label is noted, kill the engine that made the call."""
    directory = Path(directory or os.environ[DIRECTORY_VARIABLE])
    with (directory / "calls").open("a+") as calls:
        fcntl.flock(calls, fcntl.LOCK_EX)
        calls.seek(0)
        is_first = label not in calls.read().splitlines()
        calls.write(f"{label}\n")
        calls.flush()
        if is_first and (directory / "armed").exists():
            with suppress(ProcessLookupError):
                os.kill(int((directory / "pid").read_text()), signal.SIGKILL)


def model_label(request):
    """Return the label under which a model request is noted."""
    return f"model {request.turn} {request.instructions[:40]!r} {request.prompts[-1][:40]!r}"


def check_calls(expected, seen, parallel=()):
    """Assert that each call was interrupted once and repeated, and that no earlier call was.

    A kill in one of the `parallel` calls may interrupt the others too.
    """

    def order(calls):
        return [key for key, _ in groupby("parallel" if c in parallel else c for c in calls)]

    assert len(set(expected)) == len(expected), f"the calls need different labels: {expected}"
    assert order(seen) == order(expected), f"a finished call was repeated, or one is new: {seen}"
    counts = Counter(seen)
    for label in expected:
        most = 1 + len(parallel) if label in parallel else 2
        assert 2 <= counts[label] <= most, f"{label!r} was called {counts[label]} times: {seen}"


class Killer:
    """Runs an application's conversation with and without kills, and with environment variables."""

    def __init__(self, application, script, directory, **variables):
        self._application, self._script, self._directory = application, script, Path(directory)
        self._variables = variables
        self._bodies = {}
        self.server = ModelServer(self._answer)

    def __enter__(self):
        self.server.__enter__()
        variables = {URL_VARIABLE: self.server.url, DIRECTORY_VARIABLE: str(self._directory)}
        self._parent = subprocess.Popen(
            [sys.executable, "-m", __name__, self._application],
            env=children.environment(
                OPENAI_AGENTS_DISABLE_TRACING="1", **variables, **self._variables
            ),
            cwd=children.ROOT,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            process_group=0,
        )
        return self

    def __exit__(self, *error):
        with self._parent, suppress(ProcessLookupError):
            os.killpg(self._parent.pid, signal.SIGKILL)
        self.server.__exit__(*error)

    def check(self, mode, parallel=()):
        """Compare a conversation with kills to one without; return its result and observation."""
        expected, expected_calls = self._undisturbed
        outcome, calls = self._converse(mode, armed=True)

        check_calls(expected_calls, calls, parallel)
        for label, bodies in self._bodies.items():
            assert bodies[1:] == bodies[:-1], f"{label!r} was repeated with another request"
        assert outcome == expected, f"the kills changed {expected} into {outcome}"
        return outcome

    def run(self, mode, spared):
        """Kill in each call whose label is not `spared`; return the outcome and the calls."""
        outcome, calls = self._converse(mode, armed=True, spared=spared)
        return outcome, calls[len(spared) :]

    @cached_property
    def _undisturbed(self):
        return self._converse("standalone", armed=False)

    def _converse(self, mode, armed, spared=()):
        self._bodies.clear()
        (self._directory / "calls").write_text("".join(f"{label}\n" for label in spared))
        (self._directory / "armed").unlink(missing_ok=True)
        if armed:
            (self._directory / "armed").touch()
        print(mode, file=self._parent.stdin, flush=True)
        line = self._parent.stdout.readline()
        assert line.strip(), "the conversation failed; its error is in the captured stderr"
        return json.loads(line), (self._directory / "calls").read_text().splitlines()

    def _answer(self, request):
        label = model_label(request)
        self._bodies.setdefault(label, []).append(request.body)
        note_call(label, self._directory)
        return self._script(request)


@fusee.workflow
async def conversation(ctx: fusee.Context, application: str):
    directory = Path(os.environ[DIRECTORY_VARIABLE])
    (directory / "new-pid").write_text(str(os.getpid()))  # fusee: ignore[io]
    (directory / "new-pid").replace(directory / "pid")  # fusee: ignore[io]
    return await sys.modules[application].converse(ctx)


async def _run_engine(application, outcome, path, **settings):
    """Open an engine, and write the conversation's outcome to a file."""
    async with (
        getattr(application, "around", nullcontext)(),
        # A deploy check would replay the conversation in a process that must not be killed for it.
        fusee.Engine.open(path, workflows=[conversation], deploy_check=False, **settings) as engine,
    ):
        once = engine.options(on_conflict="use_existing", reuse="reject")
        try:
            run = await once.start(conversation, "chat", application.__name__)
        except fusee.AlreadyFinished as finished:
            run = finished.run
        result = await run.result()
        observed = await application.observe(run) if hasattr(application, "observe") else None
        written = outcome.with_name(str(os.getpid()))
        written.write_text(json.dumps([result, observed]))
        written.replace(outcome)
        os._exit(0)


async def _run_server(server):
    async with server():
        await asyncio.Event().wait()


def _fork(main):
    if pid := os.fork():
        return pid
    try:
        os.dup2(2, 1)
        asyncio.run(asyncio.wait_for(main(), LIFE_SECONDS))
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(1)


def _supervise(mains):
    """Run each function in a process, replace those that are killed, and stop at the first exit."""
    running = {_fork(main): main for main in mains}
    while True:
        pid, status = os.wait()
        main = running.pop(pid)
        if os.waitstatus_to_exitcode(status) != -signal.SIGKILL:
            break
        running[_fork(main)] = main
    for pid in running:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)


def _serve(application):
    """For each mode on stdin, run the conversation in a new directory and print its outcome."""
    from tempfile import TemporaryDirectory

    from fusee.runtime.late_imports import import_late_modules
    from fusee.server import Server
    from tests.support.groups.clusters import found

    import_late_modules()
    gc.freeze()  # Or each engine would scan, and so copy, the objects of the framework.
    for mode in map(str.strip, sys.stdin):
        with TemporaryDirectory() as name:
            place = Path(name)
            outcome = place / "outcome"
            engine = partial(_run_engine, application, outcome)
            if mode == "standalone":
                mains = [partial(engine, place / "data")]
            elif mode == "group":
                addresses = found(place)
                cluster = partial(fusee.Cluster, replicas=addresses, silence_timeout="20s")
                mains = [partial(engine, place / me, cluster=cluster(me)) for me in addresses]
            else:
                socket = place / "server.sock"
                server = partial(Server.open, place / "data", socket=socket, lease=600)
                mains = [partial(_run_server, server), partial(engine, f"fusee+unix://{socket}")]
            _supervise(mains)
            print(outcome.read_text() if outcome.exists() else "", flush=True)


if __name__ == "__main__":
    _serve(importlib.import_module(sys.argv[1]))
