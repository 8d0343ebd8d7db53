"""Install, upgrade, break and resize the shop with the Helm chart, while it takes orders."""

from __future__ import annotations

import argparse
import os
import shutil
import sys
import tempfile
import time
from contextlib import nullcontext, suppress
from pathlib import Path

from cluster.kubernetes_lab import images, lab
from cluster.kubernetes_lab.shop import opened
from cluster.kubernetes_lab.stages import STAGES
from cluster.kubernetes_lab.target import Target
from cluster.lab.cache import ROOT
from cluster.lab.shell import DemoFailed

LOG = ROOT / "build/demo-kubernetes.log"


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make demo-kubernetes ARGS=...", description=__doc__)
    parser.add_argument("--context", help="the kubectl context of a test cluster, not the lab")
    parser.add_argument("--registry", help="with --context: where docker pushes the images")
    options = parser.parse_args()
    if bool(options.context) != bool(options.registry):
        parser.error("give both --context and --registry, or neither to use the lab")
    missing = [name for name in ("docker", "kubectl", "helm") if not shutil.which(name)]
    if options.context and missing:
        parser.error(f"with --context, install {' and '.join(missing)}")
    return options


def _save_logs(target: Target) -> None:
    logs = ("logs", "--selector=demo", "--prefix", "--timestamps", "--tail=300", "--ignore-errors")
    with LOG.open("w") as file:
        for command in (("get", "pods,pvc,events", "--output=wide"), logs):
            with suppress(DemoFailed):
                print(target.kubectl(*command), file=file)


def run_stages(target: Target) -> bool:
    """Run the stages in the target's namespace, until one fails."""
    target.kubectl(
        "label", "namespace", target.namespace, "pod-security.kubernetes.io/enforce=restricted"
    )
    print(f"Building the images for the namespace {target.namespace}.", flush=True)
    LOG.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=LOG.parent) as scratch:
        images.build_all(target, Path(scratch))
    with opened(target) as shop:
        for name, stage in STAGES.items():
            start = time.monotonic()
            print(f"{name:<16}", end="", flush=True)
            try:
                summary = stage(shop)
            except DemoFailed as error:
                _save_logs(target)
                print(f"FAILED: {error}\nThe pods' events and logs are in {LOG}.", flush=True)
                return False
            print(f"ok {time.monotonic() - start:4.0f} s  {summary}", flush=True)
    return True


def main() -> int:
    """Return 0 if every stage passes, 1 if one fails, and 2 if the demo cannot run."""
    options, start = _options(), time.monotonic()
    target = Target(options.context, options.registry)
    os.chdir(ROOT)
    try:
        with nullcontext() if options.context else lab.running():
            target.kubectl("create", "namespace", target.namespace)
            try:
                if not run_stages(target):
                    return 1
            finally:
                target.kubectl("delete", "namespace", target.namespace, "--wait=false")
    except DemoFailed as error:
        print(f"The demo cannot run: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 130
    print(f"Passed in {time.monotonic() - start:.0f} s.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
