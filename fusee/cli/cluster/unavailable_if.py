"""The option that decides whether a fault that stops all runs makes the status `unavailable`."""

from __future__ import annotations

import click

from fusee.admin.status.group_view import State

_KEY = "fusee.unavailable_if"


def _remember(ctx: click.Context, _: click.Parameter, value: str) -> None:
    ctx.meta[_KEY] = value


unavailable_if_option = click.option(
    "--unavailable-if",
    type=click.Choice(["runs-stop", "no-primary"]),
    default="runs-stop",
    envvar="FUSEE_UNAVAILABLE_IF",
    show_default=True,
    show_envvar=True,
    expose_value=False,
    callback=_remember,
    help="With no-primary, an engine or a server that answers is at worst degraded, even if it has"
    " no worker.",
)


def reported_state(state: State, *, has_primary: bool) -> State:
    """Return the state that the present command reports."""
    needs_only_primary = click.get_current_context().meta.get(_KEY) == "no-primary"
    is_excused = state is State.UNAVAILABLE and has_primary and needs_only_primary
    return State.DEGRADED if is_excused else state
