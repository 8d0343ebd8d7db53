"""Check the machine, build the checker, and run each scenario in namespaces of its own.

However a scenario ends, the kernel ends its processes and releases its mounts, links and rules.
"""

from __future__ import annotations

import argparse
import os
import secrets
import shutil
import subprocess
import sys
import time
from pathlib import Path

from cluster.lab.__main__ import NAMESPACES
from cluster.lab.shell import DemoFailed, require, run
from cluster.linearizable.history import build_checker
from cluster.linearizable.scenarios import SCENARIOS
from cluster.local.children import ROOT
from cluster.local.demo import say
from examples.checkout.__main__ import DemoBroken, fresh_directory, shown

OWN_PLACE = Path(__file__).with_name("run")
PACKAGES = {
    "ip": "iproute2",
    "nft": "nftables",
    "mount": "mount",
    **dict.fromkeys(("unshare", "nsenter", "setpriv"), "util-linux"),
}


def check_machine() -> None:
    """Name everything that this machine lacks. Raises `DemoFailed`."""
    require(sys.platform == "linux", "Linux")
    os.environ["PATH"] += ":/usr/sbin:/sbin"  # Only root has these by default.
    needs = [] if shutil.which("go") else ["Go 1.27 or later"]
    if missing := {package for program, package in PACKAGES.items() if not shutil.which(program)}:
        needs.append(f"more programs: apt install {' '.join(sorted(missing))}")
    if os.geteuid() != 0:
        needs.append("root, for namespaces")
    require(not needs, "; and ".join(needs))
    try:
        run(*NAMESPACES, "nft", "add table ip faults")
    except DemoFailed as error:
        raise DemoFailed(f"the right to create namespaces with packet filters. {error}") from None


def passes(name: str, directory: Path, seed: int, rounds: int) -> bool:
    """Run one scenario."""
    say(f"\n{name}")
    (directory / name).mkdir()
    session = (sys.executable, "-m", "cluster.linearizable.session", name, directory / name)
    command = map(str, ("setpriv", "--pdeathsig=KILL", *NAMESPACES, *session, seed, rounds))
    # The developer's own settings must not reach the hosts.
    variables = {key: text for key, text in os.environ.items() if not key.startswith("FUSEE_")}
    variables.pop("PYTHONDONTWRITEBYTECODE", None)  # Each restart would compile Fusee again.
    return not subprocess.call(list(command), cwd=ROOT, env=variables, start_new_session=True)


def main(arguments: list[str]) -> int:
    """Return 0 if every scenario passes, 1 if one fails, and 2 if this machine cannot run them."""
    parser = argparse.ArgumentParser(prog="python -m cluster.linearizable")
    parser.add_argument("names", nargs="*", metavar="SCENARIO", help=f"of: {', '.join(SCENARIOS)}")
    parser.add_argument("--rounds", type=int, default=1, help="how often to inject each fault")
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6), help="of the faults")
    parser.add_argument("--dir", type=Path, help="an empty directory for the logs and histories")
    given = parser.parse_args(arguments)
    if unknown := [name for name in given.names if name not in SCENARIOS]:
        parser.error(f"no scenario is named {unknown[0]}; there are: {', '.join(SCENARIOS)}")
    if given.rounds < 1:
        parser.error("--rounds must be at least 1")
    try:
        check_machine()
    except DemoFailed as error:
        print(f"The test needs {error}", file=sys.stderr)
        return 2
    began = time.monotonic()
    try:
        build_checker()
        directory = fresh_directory((given.dir or OWN_PLACE).absolute(), ours=given.dir is None)
        say(f"Seed {given.seed}. The logs and histories are in {shown(directory)}.")
        names = dict.fromkeys(given.names or SCENARIOS)
        failed = [name for name in names if not passes(name, directory, given.seed, given.rounds)]
    except (DemoBroken, DemoFailed, OSError) as error:
        print(error, file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    took_s = time.monotonic() - began
    say(f"\nFAILED: {', '.join(failed)}" if failed else f"\nPassed in {took_s:.0f} s.")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
