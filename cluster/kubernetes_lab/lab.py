"""Start and stop the lab's Kubernetes, and build images into its registry."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

from cluster.kubernetes_lab import cache
from cluster.kubernetes_lab.hosts import RUN, Host, create_cgroups, remove_cgroups
from cluster.lab.cache import ROOT
from cluster.lab.shell import require, run, wait_until

CONTROL = Host("control")
NODES = 5
_SERVICES = "/lab/services.sh"
_REGISTRY = "10.77.0.1:5000"
_PROGRAMS = ("ip", "unshare", "nsenter", "mmdebstrap", "micromamba")
# `read` returns when this process closes the pipe or dies.
_END_LAB = 'read -r _; exec "$0" -m cluster.kubernetes_lab down'


def check_machine() -> None:
    """Name everything that this machine lacks."""
    require(sys.platform == "linux", "the lab needs Linux")
    os.environ["PATH"] += ":/usr/sbin:/sbin"  # Only root has these by default.
    needs = [f"the program {name}" for name in _PROGRAMS if not shutil.which(name)]
    if os.geteuid() != 0:
        needs.append("root, for namespaces")
    if not Path("/sys/fs/cgroup/memory").is_dir():
        needs.append("cgroup v1; with v2, use a test cluster of your own, such as kind")
    require(not needs, "the lab needs\n  - " + "\n  - ".join(needs))


def reserve() -> None:
    """Fill the cache, and create the directory that only one lab of this clone can have."""
    check_machine()
    require(not RUN.exists(), "a lab is up; end it with: python -m cluster.kubernetes_lab down")
    cache.fill()
    RUN.mkdir(mode=0o700)


def up(nodes: int) -> None:
    """Start the control host and the nodes, after `reserve`."""
    create_cgroups()
    CONTROL.boot()
    CONTROL.run(_SERVICES, "control")
    wait_until(lambda: CONTROL.run("kubectl", "get", "serviceaccount/default"), "Kubernetes is up")
    for number in range(1, nodes + 1):
        start_node(number)
    # This lets the control host reach Services. kube-proxy needs the name of some node.
    CONTROL.run(_SERVICES, "proxy", "node-1")


def start_node(number: int) -> None:
    """Add a node, or boot it again. Both ends of its link are inside the lab's namespaces."""
    require(CONTROL.pid, "start the lab with `up` first")
    node = Host(f"node-{number}")
    node.boot()
    link = ("link", "add", node.name, "up", "master", "lan", "type", "veth")
    peer = ("peer", "eth0", "address", f"02:00:00:00:00:0{number}", "netns", node.pid)
    run("nsenter", "--target", CONTROL.pid, "--net", "ip", *link, *peer)
    node.run(_SERVICES, "node", number)
    is_ready = ("kubectl", "wait", "--for=condition=Ready", f"node/{node.name}")
    wait_until(lambda: CONTROL.run(*is_ready), f"{node.name} is ready")


def stop_node(number: int) -> None:
    """Cut a node's power. Its link goes first, so that no reset reaches its peers."""
    node = Host(f"node-{number}")
    require(node.pid, f"{node.name} is not running")
    CONTROL.run("ip", "link", "delete", node.name)
    node.halt()


def down() -> None:
    """End all hosts, and delete their disks and the images."""
    for file in RUN.glob("*/pid"):
        Host(file.parent.name).halt()
    remove_cgroups()
    run("rm", "-rf", "--one-file-system", RUN)


@contextmanager
def running() -> Generator[None]:
    """Start a lab that ends with this process, even if the process is killed."""
    reserve()
    command = ("sh", "-c", _END_LAB, sys.executable)
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, start_new_session=True):
        up(NODES)
        yield


def build(tag: str, dockerfile: Path, context: Path) -> None:
    """Build an image, and push it to the registry from which the nodes pull."""
    require(re.fullmatch(r"[a-z0-9_-]+:[\w.-]+", tag), f"name the image like shop:1, not {tag}")
    paths = ("--file", _in_clone(dockerfile), _in_clone(context))
    for name in re.findall(r"^FROM (\S+)", dockerfile.read_text(), re.MULTILINE):
        if name in cache.BASE_IMAGES:
            CONTROL.run(_SERVICES, "base_image", name, cache.base_image(name))
    # A host may lack the capability to raise a limit, which buildah does by default.
    limits = ("--ulimit=nofile=4096", "--ulimit=nproc=4096")
    offline = ("--pull=never", f"--volume=/opt/cache/{cache.WHEELS.name}:/index:ro")
    CONTROL.run("buildah", "build", "--isolation=chroot", *limits, *offline, "--tag", tag, *paths)
    push = ("buildah", "push", "--tls-verify=false", "--compression-format=zstd")
    CONTROL.run(*push, tag, f"docker://{_REGISTRY}/library/{tag}")


def _in_clone(path: Path) -> Path:
    path = path.resolve()
    require(path.exists(), f"{path} does not exist")
    require(path.is_relative_to(ROOT), f"the lab sees only the clone; copy {path} to {ROOT}/build")
    return path.relative_to(ROOT)
