"""`manage.py fusee_tasks`: run the tasks of `django.tasks`."""

import os
import signal
import time
from contextlib import closing, suppress
from dataclasses import replace
from typing import Any
lazy from argparse import ArgumentParser

from django.core.management.base import BaseCommand, CommandError

import fusee
from fusee.integrations.django.tasks import Backend, api
from fusee.integrations.django.tasks.workflow import run_task
from fusee.io.host.signals import STOP_SIGNALS, reset_stop_signals_in_children

LOCK_TIMEOUT_S = 20.0
"""How long the command waits for its predecessor, which may still let its tasks finish."""


class Command(BaseCommand):
    """Opens the engine of one backend, and relays that backend's outbox to it."""

    help = (
        "Run the tasks of Fusee's backend until SIGTERM or Ctrl-C. Running tasks may then finish;"
        " a second signal interrupts them."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        """Add the option `--backend`."""
        parser.add_argument("--backend", default="default", help="The backend's alias in TASKS.")

    def handle(self, *args: Any, **options: Any) -> None:
        """Run until a signal comes. If the engine stops, the process exits with code 70."""
        try:
            self._run(options["backend"])
        except (fusee.ConfigError, fusee.EngineError) as error:
            raise CommandError(error) from error
        except KeyboardInterrupt:
            raise CommandError("interrupted; unfinished tasks run again", returncode=130) from None

    def _run(self, alias: str) -> None:
        backend = api.task_backends[alias] if alias in list(api.task_backends) else None
        if not isinstance(backend, Backend):
            raise CommandError(
                f"set TASKS[{alias!r}]['BACKEND'] to 'fusee.integrations.django.tasks.Backend', or"
                " name another alias with --backend"
            )
        link, queues = backend._link(), backend._queues  # pyright: ignore[reportPrivateUsage]
        link.loaded.report()
        config = replace(link.config, on_stop="exit", wait="listening")
        engine = fusee.Engine.open(workflows=[run_task], queues=queues.values(), config=config)
        reset_stop_signals_in_children()
        for number in STOP_SIGNALS:
            signal.signal(number, signal.default_int_handler)
        engine.sync.open(lock_timeout=LOCK_TIMEOUT_S)
        relay = link.database.relay(engine, keep=None)
        with closing(engine.sync), relay, suppress(KeyboardInterrupt):
            self.stdout.write(f"Running the queues {', '.join(queues)}, pid {os.getpid()}")
            self.stdout.flush()
            while True:
                time.sleep(1)  # Python handles a signal that another thread has got only now.
