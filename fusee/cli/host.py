"""`fusee host`: the engine of a program in another language."""

import logging
import os
import stat

import click

from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.host.session import serve


@click.command("host")
def host() -> None:
    """Run an engine for the parent process, which has the workflows and steps.

    The SDK of another language starts this command, and speaks the host protocol on its standard
    input and output.
    """
    modes = (os.fstat(fd).st_mode for fd in (0, 1))
    if not all(stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode) for mode in modes):
        raise CommandFailed(
            ExitCode.USAGE,
            "an SDK starts `fusee host`, with pipes for its input and output; to run workflows in"
            " Python, use `fusee run`",
        )
    logging.basicConfig(format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    for name in "fusee.workflow", "fusee.deploy_check":
        logging.getLogger(name).setLevel(logging.INFO)
    serve()
