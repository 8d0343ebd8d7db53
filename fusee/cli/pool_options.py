"""The options with which `fusee run` serves pools."""

import sys
from collections.abc import Callable, Iterable
from operator import attrgetter
from typing import Any, NamedTuple

import click

from fusee.base.limits import SERVED_SLOTS_MAX
from fusee.cli.app_loader import load_module, split_target
from fusee.sdk.step import pool_steps_in
lazy from fusee.embed.engine import Engine
lazy from fusee.sdk.workflow import Workflow

_FORM = "name it as MODULE:ATTR, for example shop.app:heavy_steps"


def pool_options[F: Callable[..., Any]](command: F) -> F:
    """Add the options `pools`, `steps` and `slots` to a command."""
    pools = click.option(
        "--pool", "pools", multiple=True, metavar="NAME", help="Also serve this pool. Repeatable."
    )
    steps = click.option(
        "--steps",
        metavar="MODULE:ATTR",
        help="With --pool: the list of the functions and methods to serve. [default: the functions"
        " with @step(pool=NAME) that the modules of the workflows define or import]",
    )
    slots = click.option(
        "--slots",
        type=click.IntRange(0, SERVED_SLOTS_MAX),
        metavar="N",
        help="With --pool: how many of its steps each process runs at a time. [default: 1]",
    )
    return pools(steps(slots(command)))


class PoolOptions(NamedTuple):
    """The values of those options."""

    pools: tuple[str, ...]
    steps: str | None
    slots: int | None

    def arguments(self) -> list[str]:
        """Return the options as arguments for a child process. Fails if `--pool` is missing."""
        given = {"steps": self.steps, "slots": self.slots}
        others = [f"--{name}={value}" for name, value in given.items() if value is not None]
        if others and not self.pools:
            raise click.UsageError("--steps and --slots need --pool NAME")
        return [f"--pool={pool}" for pool in self.pools] + others

    def serve(self, engine: Engine, target: str, workflows: Iterable[Workflow[Any, Any]]) -> None:
        """Have an engine serve the pools, or fail with a usage error."""
        if not self.pools:
            return
        if self.steps is None:
            modules = [split_target(target)[0], *(one.fn.__module__ for one in workflows)]
            steps = self._declared_in(list(dict.fromkeys(modules)))
        else:
            steps = _load_steps(self.steps)
        try:
            engine.serve(*self.pools, steps=steps, slots=1 if self.slots is None else self.slots)
        except (TypeError, ValueError) as error:
            raise click.UsageError(str(error)) from None

    def _declared_in(self, modules: list[str]) -> list[Callable[..., Any]]:
        loaded = [sys.modules[name] for name in modules if name in sys.modules]
        specs = [spec for module in loaded for spec in pool_steps_in(module)]
        if steps := [spec.fn for spec in specs if spec.pool in self.pools]:
            return steps
        known = ", ".join(sorted({spec.pool for spec in specs})) or "none"
        raise click.UsageError(
            f"no function in {', '.join(modules)} has @step(pool={self.pools[0]!r}) (pools there:"
            f" {known}); list the steps with --steps MODULE:ATTR"
        )


def _load_steps(target: str) -> list[Callable[..., Any]]:
    module_name, _, path = target.partition(":")
    if not (module_name and path):
        raise click.UsageError(f"{target!r} names no steps; {_FORM}")
    module = load_module(module_name, _FORM)
    try:
        value: Any = attrgetter(path)(module)
    except AttributeError:
        raise click.UsageError(f"{module_name} has no attribute {path!r}") from None
    steps: list[Any] = [*value] if isinstance(value, list | tuple) else [value]
    return steps
