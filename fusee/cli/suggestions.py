"""Make a suggested command address the same engine as the command that prints it.

The operator's shell keeps its environment and its working directory, so only the options of the
command line need repeating.
"""

import re
import shlex
from pathlib import Path

import click

from fusee.admin.status.problems import SERVER_URL
from fusee.cli.host_config import named_config_file
from fusee.wire.worker_messages import SERVER_SOCKET_FILE

_COMMAND = re.compile(rf"(?<=: )(FUSEE_DIR={SERVER_URL} )?fusee ([a-z].*)$", re.MULTILINE)
_TARGET_OPTIONS = {
    "directory": "--dir",
    "seeds": "--seed",
    "tls_cert": "--tls-cert",
    "tls_key": "--tls-key",
    "tls_ca": "--tls-ca",
}


def with_target(text: str) -> str:
    """Complete each command that follows a colon and ends a line of `text`. Idempotent."""
    return _COMMAND.sub(_completed, text)


def _completed(found: re.Match[str]) -> str:
    context, arguments = click.get_current_context(), found[2]
    file = named_config_file()
    program = "fusee" if file is None else shlex.join(["fusee", "--config", str(file)])
    if found[1]:
        return f"FUSEE_DIR={_server_url(context)} {program} {arguments}"
    words = arguments.split()
    missing = set[str]() if "--help" in words else _options_of(context, words).difference(words)
    added: list[str] = []
    for name, option in _TARGET_OPTIONS.items():
        is_given = context.get_parameter_source(name) is click.core.ParameterSource.COMMANDLINE
        if is_given and option in missing and (value := context.params[name]):
            added += [option, ",".join(value) if name == "seeds" else str(value)]
    return f"{program} {arguments} {shlex.join(added)}".rstrip()


def _options_of(context: click.Context, words: list[str]) -> set[str]:
    """Return the options of the command that `words` begin with; none if there is no such one."""
    command: click.Command | None = context.find_root().command
    for word in words:
        if isinstance(command, click.Group):
            command = command.get_command(context, word)
    return set() if command is None else {name for one in command.params for name in one.opts}


def _server_url(context: click.Context) -> str:
    """Return the URL of the socket in the addressed directory, or else the placeholder."""
    directory = context.params.get("directory")
    if isinstance(directory, Path) and not context.params.get("seeds"):
        socket = directory.absolute() / SERVER_SOCKET_FILE
        if socket.exists():
            return shlex.quote(f"fusee+unix://{socket}")
    return SERVER_URL
