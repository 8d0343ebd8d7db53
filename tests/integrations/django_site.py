"""A Django project in a temporary directory, with its processes.

They run on `DJANGO_PYTHON` if that is set, as `.ci/run djangos` does.
"""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import urllib.request
from contextlib import suppress
from pathlib import Path

from tests.integrations.apps import HAS_POSTGRESQL, django_database
from tests.support import children
from tests.support.waiting import wait_until

PYTHON = os.environ.get("DJANGO_PYTHON", sys.executable)
BACKEND = "fusee.integrations.django.tasks.Backend"
_PASSING = "READY", "RUNNING", "EngineError"
"""What a view reports until a task has ended, also while no engine answers."""
_DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Processes:
    """Runs the programs of the project in a directory, and kills what is left of them."""

    def __init__(self, directory, settings_module):
        self.directory = directory
        self._environment = children.environment(DJANGO_SETTINGS_MODULE=settings_module)
        self._processes = []

    def run(self, *arguments, check=True):
        done = subprocess.run(
            [PYTHON, "-m", *arguments],
            cwd=self.directory,
            env=self._environment,
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )
        assert not (check and done.returncode), done.stdout + done.stderr
        return done

    def begin(self, *arguments, pass_fds=(), **variables):
        process = subprocess.Popen(
            [PYTHON, "-m", *arguments],
            cwd=self.directory,
            env=self._environment | variables,
            pass_fds=pass_fds,
            start_new_session=True,
        )
        self._processes.append(process)
        return process

    def command(self, *options, **variables):
        return self.begin("django", "fusee_tasks", *options, **variables)

    def kill(self, process):
        if process.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def close(self):
        for process in self._processes:
            self.kill(process)


class Site(Processes):
    """The project `tasks_project`."""

    def __init__(self, directory, url):
        project = shutil.copytree(Path(__file__).parent / "tasks_project", directory / "site")
        super().__init__(project, "blog.settings")
        self.database = django_database(url)
        if not HAS_POSTGRESQL:
            self.database["OPTIONS"] = {"transaction_mode": "IMMEDIATE", "timeout": 60}
        self.configure()

    def configure(self, queues=("default",), settings=None, policies=None, **options):
        """`policies` is the backend's option `queues`."""
        options = {"concurrency": 2, "queues": policies or {}, **options}
        tasks = {"default": {"BACKEND": BACKEND, "QUEUES": queues, "OPTIONS": options}}
        values = {"DATABASES": {"default": self.database}, "TASKS": tasks, **(settings or {})}
        (self.directory / "settings.json").write_text(json.dumps(values))

    def migrate(self):
        self.run("django", "migrate", "--run-syncdb")

    def serve(self, **variables):
        """Start gunicorn. Requests wait in the socket's backlog until it is ready."""
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self._url, fd = f"http://127.0.0.1:{listener.getsockname()[1]}", listener.fileno()
            options = f"--bind=fd://{fd}", "--workers=2", "--preload", "--no-control-socket"
            application = "django.core.wsgi:get_wsgi_application()"
            arguments = "gunicorn", *options, "--timeout=300", application
            return self.begin(*arguments, pass_fds=[fd], **variables)

    def post(self, path, **body):
        with _DIRECT.open(f"{self._url}/{path}", json.dumps(body).encode(), timeout=120) as answer:
            return json.load(answer)

    def enqueue(self, name, *args, kwargs=None, **options):
        answer = self.post("enqueue", name=name, args=args, kwargs=kwargs or {}, **options)
        assert "id" in answer, answer
        return answer["id"]

    def result(self, result_id):
        return self.post("result", result_id=result_id)

    def cancel(self, result_id):
        answer = self.post("cancel", result_id=result_id)
        assert not answer, answer

    def reached(self, result_id, *statuses):
        """Return a task's result once it has one of the statuses, by default a final one."""
        wanted = statuses or ("SUCCESSFUL", "FAILED")

        def is_reached(found):
            assert found["status"] in (*wanted, *_PASSING), found
            return found["status"] in wanted

        return wait_until(lambda: self.result(result_id), is_reached, every_s=0.1)

    def value(self, result_id):
        found = self.reached(result_id)
        assert found["status"] == "SUCCESSFUL", found
        return found["value"]

    def began(self, title, count=1):
        """Return the commands in which `publish` has begun, once there are so many."""
        return wait_until(
            lambda: [int(one.suffixes[0][1:]) for one in self.directory.glob(f"{title}.*.began")],
            lambda pids: len(pids) >= count,
            every_s=0.02,
        )

    def notes(self):
        return (self.directory / "notes").read_text().splitlines()

    def go(self):
        (self.directory / "go").touch()
