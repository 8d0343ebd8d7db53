"""Wait for replicas that an operator or a script has only just started."""

import asyncio
from collections.abc import Sequence
from itertools import compress

import click

from fusee.admin.status.poll import NoAnswer
from fusee.admin.status.replies import PollFailure
from fusee.wire.admin_messages import GetStatus
lazy from fusee.cli.target.group import GroupTarget

POLL_S = 0.1


async def wait_until_listening(
    addresses: Sequence[str], target: GroupTarget, timeout_s: float
) -> None:
    """Return when no address refuses connections any more, or after the timeout.

    The caller's own requests report what is still wrong. Other failures, such as a rejected
    certificate, do not pass with time, so they cause no wait.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout_s
    closed = await _closed_among(addresses, target)
    if closed:
        where = ", ".join(closed)
        click.echo(f"note: nothing listens at {where} yet; waiting up to {timeout_s:g} s", err=True)
    while closed and loop.time() < deadline:
        await asyncio.sleep(POLL_S)
        closed = await _closed_among(closed, target)


async def _closed_among(addresses: Sequence[str], target: GroupTarget) -> list[str]:
    closed = await asyncio.gather(*(_is_closed(address, target) for address in addresses))
    return list(compress(addresses, closed))


async def _is_closed(address: str, target: GroupTarget) -> bool:
    try:
        await target.ask(address, GetStatus())
    except NoAnswer as error:
        return error.trouble is PollFailure.CONNECTION_REFUSED
    return False
