"""Wait for replicas that an operator or a script has only just started."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import click

from fusee.admin.status.poll import NoAnswer, ask
from fusee.admin.status.replies import PollFailure
from fusee.wire.admin_messages import GetStatus

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.io.net.tls import Tls

POLL_S = 0.1


async def wait_until_listening(addresses: Sequence[str], tls: Tls | None, timeout_s: float) -> None:
    """Return when no address refuses connections any more, or after the timeout.

    The caller's own requests report what is still wrong. Other failures, such as a rejected
    certificate, do not pass with time, so they cause no wait.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout_s
    closed = await _closed_among(addresses, tls)
    if closed:
        where = ", ".join(closed)
        click.echo(f"note: nothing listens at {where} yet; waiting up to {timeout_s:g} s", err=True)
    while closed and loop.time() < deadline:
        await asyncio.sleep(POLL_S)
        closed = await _closed_among(closed, tls)


async def _closed_among(addresses: Sequence[str], tls: Tls | None) -> list[str]:
    return [address for address in addresses if await _is_closed(address, tls)]


async def _is_closed(address: str, tls: Tls | None) -> bool:
    try:
        await ask(address, GetStatus(), tls)
    except NoAnswer as error:
        return error.trouble is PollFailure.CONNECTION_REFUSED
    return False
