"""Tasks under gunicorn go through three rolling deploys, a rollback and ten kills.

That is the full size: `ROLLOUT_TASKS=5000 .ci/postgresql python THIS_FILE -s`. By default the test
makes one deploy and two kills.
"""

import os
import signal
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import count

import pytest

from tests.integrations.apps import needs_postgresql
from tests.integrations.django_site import Site
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow, needs_postgresql]

TASKS = int(os.environ.get("ROLLOUT_TASKS", "200"))
BUILDS, KILLS = ((2, 3, 2, 4), 10) if TASKS >= 5000 else ((4,), 2)
"""The builds that follow the first. The second 2 is the rollback."""


class Rollout:
    """A web server and two commands, and what was done to them."""

    def __init__(self, site):
        self.site = site
        self.web = site.serve(BLOG_RELEASE="1")
        self.builds = [1, 1]
        self.commands = [self.start(0), self.start(1)]
        self.killed = set()
        self.ids = []
        self.lock = threading.Lock()
        """Keeps requests from a web server that is being replaced."""

    def start(self, slot):
        return self.site.command(BLOG_RELEASE=str(self.builds[slot]))

    def calls(self):
        """Return the task, the command and the process of each call so far."""
        path = self.site.directory / "calls"
        lines = path.read_text().split("\n")[:-1] if path.exists() else []
        return [(task, int(command), int(pid)) for task, command, pid in map(str.split, lines)]

    def enqueue(self, number):
        with self.lock:
            self.ids.append(self.site.post("order", number=number)["id"])

    def deploy(self, part, build):
        if part == "web":
            with self.lock:
                self.site.kill(self.web)
                self.web = self.site.serve(BLOG_RELEASE=str(build))
            self.enqueue(-1)  # The newest kind of task, before the next command is replaced.
            return
        self.commands[part].send_signal(signal.SIGTERM)
        assert self.commands[part].wait(120) == 0
        self.builds[part] = build
        self.commands[part] = self.start(part)
        self.wait_for_work(part)

    def wait_for_work(self, slot):
        """Return a process of a command that has just called a task."""
        command, before = self.commands[slot], len(self.calls())
        pids = wait_until(
            lambda: [pid for _, parent, pid in self.calls()[before:] if parent == command.pid],
            every_s=0.02,
            process=command,
        )
        return pids[-1]

    def kill(self, number):
        """Kill a step process, or every other time a whole command."""
        slot = number // 2 % 2
        pid = self.wait_for_work(slot)
        if number % 2:
            self.killed.add(self.commands[slot].pid)
            self.site.kill(self.commands[slot])
            self.commands[slot] = self.start(slot)
            self.wait_for_work(slot)
        else:
            self.killed.add(pid)
            os.kill(pid, signal.SIGKILL)


def events_of(rollout):
    """Each deploy replaces the web server at another point. The kills are spread among them."""
    orders = ("web", 0, 1), (0, "web", 1), (1, 0, "web"), ("web", 1, 0)
    steps = [(part, build) for build, order in zip(BUILDS, orders, strict=False) for part in order]
    kills = {len(steps) * number // KILLS: number for number in range(KILLS)}
    for index, step in enumerate(steps):
        yield rollout.deploy, step
        if index in kills:
            yield rollout.kill, (kills[index],)


@pytest.mark.timeout(600 + TASKS // 4)
def test_no_task_fails_or_is_lost_and_only_a_killed_one_is_repeated(tmp_path_factory, url):
    with closing(Site(tmp_path_factory.mktemp("r"), url)) as site:
        server = f"fusee+unix://{site.directory}/data/server.sock"
        site.configure(concurrency=4, engine={"dir": server, "step_processes": 2, "drain": "2m"})
        site.migrate()
        site.begin("fusee.cli", "server", "--dir", "data")
        rollout = Rollout(site)
        events, numbers, stop = list(events_of(rollout)), count(), threading.Event()
        goal = 0

        def feed():
            while not stop.is_set():
                if len(rollout.ids) >= goal:
                    time.sleep(0.1)  # A trickle goes on while a process starts.
                rollout.enqueue(next(numbers))

        def is_fed():
            assert feeder.is_alive()
            return len(rollout.ids) >= goal

        feeder = threading.Thread(target=feed)
        feeder.start()
        try:
            for done, (action, arguments) in enumerate(events, 1):
                goal = TASKS * done // len(events)
                action(*arguments)
                wait_until(is_fed, every_s=0.1)
        finally:
            stop.set()
            feeder.join()

        with ThreadPoolExecutor(4) as readers:
            results = list(readers.map(site.reached, rollout.ids))
            followers = [one["value"] for one in results if one["value"]]
            results += readers.map(site.reached, followers)
        assert [
            one for one in results if (one["status"], one["attempts"]) != ("SUCCESSFUL", 1)
        ] == []
        calls = defaultdict(list)
        for task, *processes in rollout.calls():
            calls[task].append(processes)
        assert calls.keys() >= {*rollout.ids, *followers}
        repeated = [one for each in calls.values() for one in each[:-1]]
        assert [one for one in repeated if rollout.killed.isdisjoint(one)] == []
        query = "--query=status = 'continued'"
        continued = int(site.run("fusee.cli", "runs", "count", "--dir=data", query).stdout)
        assert continued, "no task has met a build that lacks it"
        print(
            f"{len(results)} tasks, {len(rollout.killed)} kills, {len(repeated)} repeated calls,"
            f" {continued} hand-backs and acceptances"
        )
