"""Run the relays of an application's outbox tables beside the engine of a command."""

import asyncio
import sys
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from functools import reduce
from typing import Any

import click

from fusee.base.logging import logger
from fusee.cli.app_loader import load_module, split_target
lazy from fusee.embed.engine import Engine
lazy from fusee.integrations.database import DEFAULT_OUTBOX, OUTBOX_NAMES, BaseDatabase
lazy from fusee.integrations.relay import Relay

LOGGER = logger("fusee.database")
_MODULE = "fusee.integrations.database"
"""Only an application that has a `Database` has imported it."""
_FORM = "name it as MODULE:ATTR, for example shop.app:db"
_ADVICE = "pass --relay MODULE:ATTR for this application's Database, or --no-relay"
_RETRY_S_MIN = 0.25
_RETRY_S_MAX = 10.0


def relay_options[F: "Callable[..., Any]"](command: F) -> F:
    """Add the options `relays` and `no_relay` to a command."""
    named = click.option(
        "--relay",
        "relays",
        multiple=True,
        metavar="MODULE:ATTR",
        help="Deliver the outbox of this Database, and delete its old results. Repeatable."
        " [default: deliver the outbox of the application's only Database]",
    )
    none = click.option("--no-relay", is_flag=True, help="Deliver no outbox.")
    return named(none(command))


def relay_arguments(targets: Sequence[str], no_relay: bool) -> list[str]:
    """Return the options as arguments for a child process. Fails if they contradict each other."""
    if targets and no_relay:
        raise click.UsageError("give either --relay or --no-relay")
    return ["--no-relay"] if no_relay else [f"--relay={target}" for target in targets]


class Relays:
    """The relays of one command. Create it after the application has been imported."""

    def __init__(self, targets: Sequence[str], no_relay: bool) -> None:
        self._is_automatic = not relay_arguments(targets, no_relay)
        self._named = [_load_database(target) for target in targets]

    @asynccontextmanager
    async def running(self, engine: Engine) -> AsyncGenerator[None]:
        """Run the relays during a block. Raises `ConfigError` if a named one cannot start."""
        async with AsyncExitStack() as stack:
            for database in self._named:
                await stack.enter_async_context(database.relay(engine))
            if self._is_automatic and (only := _only_database()) is not None:
                try:
                    # Another relay of the application may have been told to keep results longer.
                    relay = only.relay(engine, keep=None)
                except Exception as error:  # The workflows may not need the outbox.
                    LOGGER.diagnose(
                        "outbox-without-relay",
                        "this process delivers no rows of db.start: %s",
                        error,
                        subject=str(error),
                    )
                else:
                    task = asyncio.create_task(_deliver_when_possible(relay))
                    stack.push_async_callback(asyncio.wait, (task,))
                    stack.callback(task.cancel)
            yield


async def _deliver_when_possible(relay: Relay) -> None:
    """Run a relay until cancelled. A migration may create its tables after the command's start."""
    delay_s = _RETRY_S_MIN
    async with AsyncExitStack() as stack:
        while True:
            try:
                await stack.enter_async_context(relay)
                break
            except Exception as error:
                text = "this process delivers no rows of db.start yet, and tries again: %s"
                LOGGER.diagnose("outbox-without-relay", text, error, subject=str(error))
            await asyncio.sleep(delay_s)
            delay_s = min(2 * delay_s, _RETRY_S_MAX)
        LOGGER.info("delivering the outbox; with --relay, old results are deleted too")
        await asyncio.Event().wait()


def _only_database() -> BaseDatabase | None:
    """Return the application's database, or warn if an outbox may be another application's."""
    if _MODULE not in sys.modules:
        return None
    found = dict(OUTBOX_NAMES)
    if list(found.values()) == [DEFAULT_OUTBOX]:
        return next(iter(found))
    if found:
        why = "there are several Databases" if len(found) > 1 else "the outbox has a name"
        LOGGER.diagnose(
            "outbox-without-relay",
            "this process delivers no rows of db.start, because %s; %s",
            why,
            _ADVICE,
            subject=why,
        )
    return None


def _load_database(target: str) -> BaseDatabase:
    if not all(target.partition(":")):
        raise click.UsageError(f"--relay {target!r} names no Database; {_FORM}")
    module_name, path = split_target(target)
    module: object = load_module(module_name, _FORM)
    found = reduce(lambda value, name: getattr(value, name, None), path.split("."), module)
    if not isinstance(found, BaseDatabase):
        raise click.UsageError(f"--relay {target!r} is no Database of fusee.integrations; {_FORM}")
    return found
