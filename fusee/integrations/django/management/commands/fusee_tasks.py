"""`manage.py fusee_tasks`: run the tasks of `django.tasks`."""

import os
import signal
import time
from contextlib import closing, suppress
from dataclasses import replace
from typing import Any, cast
lazy from argparse import ArgumentParser

from django.core.management.base import BaseCommand, CommandError

import fusee
from fusee.embed.arguments import is_server_url
from fusee.integrations.django.step_processes import check_settings
from fusee.integrations.django.tasks import Backend, api
from fusee.integrations.django.tasks.execution import execute, execute_in_process
from fusee.integrations.django.tasks.workflow import HANDED_BACK, pool_of, run_task
from fusee.io.host.signals import STOP_SIGNALS, reset_stop_signals_in_children
from fusee.runtime.config import EngineConfig, WebConfig
from fusee.sdk.step import spec_of
from fusee.step_worker.serving import ANY_STEP, Serving

LOCK_TIMEOUT_S = 20.0
"""How long the command waits for its predecessor, which may still let its tasks finish."""
OWN_LEASE_S = 2.0
"""The lease of a standalone command. Nothing can cut it off, and a restart waits for this long."""


class Command(BaseCommand):
    """Opens the engine of one backend, relays its outbox, and serves its pool."""

    help = (
        "Run the tasks of Fusee's backend until SIGTERM or Ctrl-C. Running tasks may then finish;"
        " a second signal interrupts them."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        """Add the options."""
        parser.add_argument("--backend", default="default", help="The backend's alias in TASKS.")
        parser.add_argument(
            "--queue",
            action="append",
            default=[],
            help="Run only the tasks of this queue. Repeat it for several. The default is all.",
        )
        parser.add_argument(
            "--threads", action="store_true", help="Run tasks in threads, not in step processes."
        )

    def handle(self, *args: Any, **options: Any) -> None:
        """Run until a signal comes. If the engine stops, the process exits with code 70."""
        try:
            self._run(options["backend"], options["queue"], in_threads=options["threads"])
        except (fusee.ConfigError, fusee.EngineError) as error:
            raise CommandError(error) from error
        except KeyboardInterrupt:
            raise CommandError("interrupted; unfinished tasks run again", returncode=130) from None

    def _run(self, alias: str, names: list[str], *, in_threads: bool) -> None:
        backend = api.task_backends[alias] if alias in list(api.task_backends) else None
        if not isinstance(backend, Backend):
            raise CommandError(
                f"set TASKS[{alias!r}]['BACKEND'] to 'fusee.integrations.django.tasks.Backend', or"
                " name another alias with --backend"
            )
        listed = cast("set[str]", backend.queues)  # pyright: ignore[reportUnknownMemberType]
        for name in set(names) - listed if listed else ():
            raise CommandError(f"there is no queue {name!r} in TASKS[{alias!r}]['QUEUES']")
        link = backend._link()  # pyright: ignore[reportPrivateUsage]
        link.loaded.report()
        config = _for_command(link.config, backend._options["concurrency"], in_threads=in_threads)  # pyright: ignore[reportPrivateUsage]
        if not in_threads:
            check_settings()
        queues = [*backend._engine_queues(), HANDED_BACK]  # pyright: ignore[reportPrivateUsage]
        engine = fusee.Engine.open(workflows=[run_task], queues=queues, config=config)
        spec = spec_of(execute if in_threads else execute_in_process)
        steps = dict.fromkeys(names or [ANY_STEP], spec)
        slots = config.sync_threads if in_threads else config.step_processes or 1
        engine._add_serving(Serving((pool_of(alias),), steps, slots))  # pyright: ignore[reportPrivateUsage]
        reset_stop_signals_in_children()
        for number in STOP_SIGNALS:
            signal.signal(number, signal.default_int_handler)
        engine.sync.open(lock_timeout=LOCK_TIMEOUT_S)
        relay = link.database.relay(engine, keep=None)
        with closing(engine.sync), relay, suppress(KeyboardInterrupt):
            which = f"the queues {', '.join(names)}" if names else "all queues"
            where = "threads" if in_threads else "step processes"
            self.stdout.write(f"Running {which} in {slots} {where}, pid {os.getpid()}")
            self.stdout.flush()
            while True:
                time.sleep(1)  # Python handles a signal that another thread has got only now.


def _for_command(
    config: EngineConfig, concurrency: int | None, *, in_threads: bool
) -> EngineConfig:
    """Return the configuration with the command's own settings and defaults."""
    most, web = config.sync_threads, config.web
    processes = config.step_processes or min(concurrency or most, most)
    is_standalone = config.cluster is None and not is_server_url(config)
    # Threads that compute could delay the renewal of a short lease.
    if is_standalone and not in_threads and web.step_lease == WebConfig().step_lease:
        web = replace(web, step_lease=OWN_LEASE_S)
    return replace(config, on_stop="exit", wait="listening", step_processes=processes, web=web)
