"""Having a group take in learners, and waiting until it has decided: for `replace` and `grow`."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from fusee.admin.plans.add_learners import CannotJoin, JoinTimeout, epoch_of
from fusee.admin.status.poll import MEMBER_S, NoAnswer, ask, ask_group
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import waiting_option
from fusee.wire.admin_messages import GetStatus, StatusReply

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.admin.status.group_view import GroupView
    from fusee.cli.group_target import GroupTarget
    from fusee.wire.admin_messages import Grow, Replace

    Asking = Callable[[GroupView, int], Replace | Grow]
    """Makes the question to the primary of a group, with how many milliseconds it may take."""

AGAIN_S = 0.05
DISK_S = 10.0
"""How long a new replica may take: it makes its directory."""

learning_timeout_option = waiting_option(
    "How long to wait; who is new takes the whole log first.", 60.0, max_s=24 * 3600
)


async def standing_at(target: GroupTarget, address: str) -> StatusReply:
    """Return how the replica at an address stands. Raises `CannotJoin` and `NoAnswer`."""
    said = await ask(address, GetStatus(), target.tls)
    if not isinstance(said, StatusReply):
        raise CannotJoin(f"{address} does not say how it stands")
    return said


async def until_members(target: GroupTarget, who: str, question: Asking, deadline: float) -> int:
    """Ask whoever leads until the group has decided; return the epoch. Fails with 6.

    The learners take the log meanwhile. `deadline` is by the clock of the loop.
    """
    loop = asyncio.get_running_loop()
    missing = "no replica leads"
    while (left_s := deadline - loop.time()) > 0:
        view = target.judged(await ask_group(target.seeds, target.tls))
        if view is not None and view.primary is not None:
            primary = view.replicas[view.primary.slot].address
            asked = question(view, round(left_s * 1000))
            try:
                epoch = epoch_of(await ask(primary, asked, target.tls, left_s + MEMBER_S))
            except NoAnswer as error:
                missing, epoch = str(error), None  # It was lost meanwhile; another one will lead.
            except JoinTimeout as error:
                missing = str(error)
                break
            if epoch is not None:
                return epoch
        await asyncio.sleep(AGAIN_S)
    raise CommandFailed(
        ExitCode.UNKNOWN,
        f"{who} not taken in yet: {missing}\nThe same command goes on with it; see: fusee cluster"
        " status",
    )


async def until_led(
    target: GroupTarget, addresses: tuple[str, ...], epoch: int, deadline: float
) -> GroupView:
    """Wait until a quorum of the new members has the log. Fails with 6."""
    while True:
        view = target.judged(await ask_group((*target.seeds, *addresses), target.tls))
        if view is not None and view.primary is not None and view.epoch >= epoch:
            return view
        if asyncio.get_running_loop().time() >= deadline:
            raise CommandFailed(
                ExitCode.UNKNOWN,
                f"the group has its new members since epoch {epoch}, and nobody leads them yet. Can"
                " they reach each other? See: fusee cluster status",
            )
        await asyncio.sleep(AGAIN_S)
