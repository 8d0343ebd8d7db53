"""Use the throw-away Kubernetes by hand. See cluster/kubernetes_lab/README.md."""

from __future__ import annotations

import argparse
import os
import sys
from pathlib import Path

from cluster.kubernetes_lab import lab
from cluster.lab.shell import DemoFailed


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m cluster.kubernetes_lab", description=__doc__)
    add = parser.add_subparsers(dest="verb", required=True).add_parser
    numbers = range(1, 10)
    up = add("up", help="start the lab")
    up.add_argument("--nodes", type=int, choices=numbers, default=lab.NODES)
    add("down", help="end the lab, and delete its volumes and images")
    run = add("run", help="run helm, kubectl, curl or bash in the lab, in the root of the clone")
    run.add_argument("program")
    run.add_argument("arguments", nargs=argparse.REMAINDER)
    build = add("build", help="build an image as docker does, and push it to the lab's registry")
    build.add_argument("-t", "--tag", required=True)
    build.add_argument("-f", "--file", type=Path)
    build.add_argument("context", type=Path)
    add("stop", help="cut the power of a node").add_argument("node", type=int, choices=numbers)
    add("start", help="boot or add a node").add_argument("node", type=int, choices=numbers)
    return parser


def main() -> None:
    """Run one command."""
    options = _parser().parse_args()
    match options.verb:
        case "up":
            lab.reserve()
            lab.up(options.nodes)
            print(f"Kubernetes is up, with {options.nodes} nodes.")
        case "run":
            command = lab.CONTROL.command(options.program, *options.arguments)
            os.execvp(command[0], command)
        case "build":
            lab.build(options.tag, options.file or options.context / "Dockerfile", options.context)
            print(f"The nodes can pull {options.tag}.")
        case "stop":
            lab.stop_node(options.node)
        case "start":
            lab.start_node(options.node)
        case _:
            lab.down()


if __name__ == "__main__":
    try:
        main()
    except (DemoFailed, PermissionError) as error:
        sys.exit(str(error))
