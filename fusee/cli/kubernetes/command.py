"""`fusee kubernetes`: roll out a release of the Helm chart, or wait until that is done."""

import time
from typing import NoReturn

import click

from fusee.cli.cluster.handover import note
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.kubernetes.api import ApiFailed
from fusee.cli.kubernetes.plan import Step, next_step
from fusee.cli.kubernetes.release import Release

_BUSY_POLL_S, _IDLE_POLL_S = 1, 5
_DONE = "the replicas run this release"
_NOT_APPLIED = Step("wait", "the StatefulSet is being changed")


@click.command("kubernetes")
@click.argument("name", metavar="RELEASE")
@click.argument("digest")
@click.option(
    "--wait",
    "wait_s",
    type=click.IntRange(min=1),
    metavar="SECONDS",
    help="Change nothing, and wait this long for the rollout. Exits with 1 if it has stopped.",
)
def kubernetes(name: str, digest: str, wait_s: int | None) -> None:
    """Run the controller of the Helm chart. Only the chart's pods use this command.

    The controller creates the group, restarts its replicas in a safe order, and changes its
    members. It acts only while the StatefulSet has the values whose digest is DIGEST.
    """
    release = Release(name, digest)
    if wait_s is None:
        _control(release)
    _wait(release, wait_s)


def _note_change(text: str, last: str) -> str:
    if text != last:
        note(text)
    return text


def _control(release: Release) -> NoReturn:
    last = ""
    while True:
        pause_s: float = _IDLE_POLL_S
        try:
            state = release.observe()
            step = next_step(state) if state else _NOT_APPLIED
            last = _note_change(step.text if step else _DONE, last)
            if step:
                pause_s = _BUSY_POLL_S
            if state and step:
                release.carry_out(step, state)
        except ApiFailed as error:
            last = _note_change(str(error), last)
            pause_s = max(pause_s, error.retry_after_s)
        time.sleep(pause_s)


def _wait(release: Release, wait_s: int) -> None:
    deadline, last = time.monotonic() + wait_s, ""
    while time.monotonic() < deadline:
        pause_s: float = _BUSY_POLL_S
        try:
            state = release.observe()
            step = (next_step(state) or release.workers_step(state)) if state else _NOT_APPLIED
        except ApiFailed as error:
            step = Step("wait", str(error))
            pause_s = max(pause_s, min(error.retry_after_s, deadline - time.monotonic()))
        if step is None:
            note(_DONE)
            return
        if step.action == "stop":
            raise CommandFailed(ExitCode.FAILED, f"the rollout has stopped: {step.text}")
        last = _note_change(step.text, last)
        time.sleep(pause_s)
    raise CommandFailed(
        ExitCode.UNKNOWN,
        f"the rollout has not finished in {wait_s} s: {last}\nThe controller goes on unless you"
        " roll back. Its log has the details",
    )
