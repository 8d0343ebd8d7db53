"""`fusee ui`: serve the web UI from a process of its own."""

import asyncio
import dataclasses
import sys
from contextlib import closing, suppress

import click

from fusee.base.addresses import WEB_PORT, split_address
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.host_config import config_defaults
from fusee.cli.stop_requests import StopRequests
from fusee.cli.target.caller import Target, target_options
from fusee.offline.directory import check_directory
from fusee.web import require_installed
lazy from fusee.cli.target.group import tls_of
lazy from fusee.cli.ui.target import CommandTarget
lazy from fusee.web.frontend import WebFrontend


@click.command()
@click.option(
    "--listen",
    default=f"127.0.0.1:{WEB_PORT}",
    show_default=True,
    metavar="ADDRESS",
    help="Where to serve the UI. An address that other machines reach needs authentication.",
)
@click.option(
    "--actions",
    is_flag=True,
    help="Let users signal, cancel, terminate, reset and retry. [default: web.actions]",
)
@click.option(
    "--decrypt", is_flag=True, help="Show encrypted values, using the key. [default: web.decrypt]"
)
@target_options
def ui(target: Target, listen: str, actions: bool, decrypt: bool) -> None:
    """Serve the web UI for a directory or a group, until Ctrl-C.

    Unless authentication is configured, it prints a link that signs a browser in.

    This needs none of your code. A directory that no process has open is read from its files.
    """
    require_installed()
    try:
        address = split_address(listen, WEB_PORT)
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="--listen") from None
    tls = None
    if target.group is None:
        check_directory(target.directory)
        with suppress(CommandFailed):  # Only the pages about the group need the certificate.
            tls = tls_of(None, None, None)
    config = config_defaults()
    web = dataclasses.replace(
        config.web, actions=actions or config.web.actions, decrypt=decrypt or config.web.decrypt
    )

    async def serve(frontend: WebFrontend) -> None:
        asked = asyncio.Event()
        StopRequests(lambda _: asked.set(), None)
        try:
            url = frontend.serve_ui(address)
        except OSError as error:
            text = f"{error.strerror}; choose another address with --listen"
            raise CommandFailed(ExitCode.REFUSED, text) from None
        click.echo(f"web UI at {url}")
        sys.stdout.flush()
        try:
            await asked.wait()
        finally:
            await frontend.close()

    with closing(CommandTarget(target, decrypts=web.decrypt, tls=tls)) as web_target:
        asyncio.run(serve(WebFrontend(web_target, dataclasses.replace(config, web=web))))
