"""Run a program against a host, and judge how the host has behaved."""

import re
import tempfile
from pathlib import Path

from tests.protocol.fuzz import script
from tests.protocol.fuzz.hosts import Fault, Host
from tests.protocol.fuzz.program import Program

_UNCLEAR = re.compile(r"^$|could not be handled|Assertion|Attribute|Recursion|(Key|Index)Error")
_SHOWN_BYTES = 500


def run_case(program, hang_s, *, is_on_disk):
    """Return the type of the host's last message. Raises `Fault`, whose text has the lines."""
    directory = "data" if is_on_disk else ":memory:"
    with tempfile.TemporaryDirectory(prefix="fusee-fuzz-") as name:
        folder, hosts = Path(name), []
        try:
            with Host(folder, hang_s) as host:
                hosts.append(host)
                end = _end_of(program, host, directory)
            if (folder / directory).exists():
                with Host(folder, hang_s) as host:
                    hosts.append(host)
                    _check_directory(host, directory, _runs_seen_by(program))
        except Fault as fault:
            lines = [line for host in hosts for line in host.transcript]
            shown = (f"{mark} {_shortened(line)}" for mark, line in lines)
            raise Fault("\n".join([str(fault), *shown, hosts[-1].log()[-4_000:]])) from None
    return end


def _end_of(program, host, directory):
    program.run(host, directory)
    code, last = host.wait(), program.received[-1]
    host.check_log()
    if last["type"] not in ("closed", "fatal") or (code == 0) != (last["type"] == "closed"):
        raise Fault(f"it has exited with {code} after `{last['type']}`")
    error = last.get("error")
    if error and (error["type"] == "EngineStopped" or _UNCLEAR.search(error["message"])):
        raise Fault(f"its `fatal` does not say what the program did wrong: {error}")
    return last["type"]


def _check_directory(host, directory, run_ids):
    """A program without mistakes must open the directory, and read each run that was seen."""
    reader = Program([script.LIST, *(one for seen in run_ids for one in script.reports_of(seen))])
    if _end_of(reader, host, directory) != "closed":
        raise Fault("the directory is damaged: the next host has failed")
    if {reply["status"] for reply in _replies_to(reader)} != {200}:
        raise Fault("the directory is damaged: the next host cannot report a run")


def _runs_seen_by(program):
    bodies = (reply.get("body") for reply in _replies_to(program))
    seen = {body.get("id") for body in bodies if isinstance(body, dict) and "status" in body}
    return sorted(one for one in seen if one and re.fullmatch(r"a|r\d+", one))


def _replies_to(program):
    return [one for one in program.received if one["type"] == "reply"]


def _shortened(line):
    text = repr(re.sub(rb"(.{1,9}?)\1{20,}", rb"\1\1...", line[:200_000]))[2:-1]
    return text if len(text) <= _SHOWN_BYTES else f"{text[:_SHOWN_BYTES]}..."
