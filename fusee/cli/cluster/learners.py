"""Add learners to a group and wait until they are members. Other changes of members wait alike."""

import asyncio
from collections.abc import Callable

from fusee.admin.plans.add_learners import CannotJoin, JoinTimeout, epoch_of
from fusee.admin.status.poll import NoAnswer
from fusee.cli.cluster.copy_watch import TIMEOUT_HELP, CopyWatch
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import waiting_option
from fusee.wire.admin_messages import EpochChange, GetStatus, StatusReply
lazy from fusee.admin.status.group_view import GroupView
lazy from fusee.cli.cluster.grace import StepGrace
lazy from fusee.cli.target.group import GroupTarget

type RequestBuilder = Callable[[GroupView, int], EpochChange]
"""Builds the request to the primary from the group's state and a timeout in milliseconds."""

POLL_S = 0.05
DISK_S = 5.0
"""How much longer a new replica may take to answer, because it creates its directory."""

join_timeout_option = waiting_option(
    f"How long to wait for a new replica to start, and then for it to catch up. {TIMEOUT_HELP}",
    60.0,
    max_s=24 * 3600,
)


async def status_at(target: GroupTarget, address: str) -> StatusReply:
    """Return the status of the replica at `address`. Raises `CannotJoin` and `NoAnswer`."""
    said = await target.ask(address, GetStatus())
    if not isinstance(said, StatusReply):
        raise CannotJoin(f"{address} did not report its status")
    return said


async def wait_until_members(
    target: GroupTarget,
    undone: str,
    question: RequestBuilder,
    deadline: float,
    grace: StepGrace,
    watch: CopyWatch | None = None,
) -> int:
    """Send the request to the current primary until the change is committed. Return the epoch.

    The learners copy the log meanwhile. Fails with exit code 6 at `deadline`, a time on the loop's
    clock that `watch` may extend, with a message that begins with `undone`.
    """
    loop = asyncio.get_running_loop()
    missing = "the group has no primary"
    while (left_s := extended(deadline, watch) - loop.time()) > 0:
        view = await target.find_primary()
        if view is not None and view.primary is not None:
            asked = question(view, round(left_s * 1000))
            try:
                epoch = epoch_of(await grace.ask(target, view, asked))
            except NoAnswer as error:
                missing, epoch = str(error), None  # The primary failed; retry with the next one.
            except JoinTimeout as error:
                # The primary has withdrawn the change, but the learners keep what they have.
                missing, epoch = str(error), None
                if extended(deadline, watch) <= max(deadline, loop.time()):
                    break
            if epoch is not None:
                return epoch
        await asyncio.sleep(POLL_S)
    raise CommandFailed(
        ExitCode.UNKNOWN,
        f"{undone} yet: {missing}{watch.state if watch else ''}\nRepeat the command to resume;"
        " see: fusee cluster status",
    )


def extended(deadline: float, watch: CopyWatch | None) -> float:
    """Return a deadline, or a later one if a watch has seen a copy advance."""
    return deadline if watch is None else watch.extended(deadline)


async def wait_for_primary(
    target: GroupTarget, addresses: tuple[str, ...], epoch: int, deadline: float
) -> GroupView:
    """Wait until the new membership has a primary with a quorum. Fails with exit code 6."""
    while True:
        view = await target.find_primary(*addresses)
        if view is not None and view.primary is not None and view.epoch >= epoch:
            return view
        if asyncio.get_running_loop().time() >= deadline:
            raise CommandFailed(
                ExitCode.UNKNOWN,
                f"the members were changed in epoch {epoch}, but the group has no primary yet."
                " Check that the replicas can reach each other. See: fusee cluster status",
            )
        await asyncio.sleep(POLL_S)
