"""What the lab downloads once: the hosts' system, Kubernetes, Helm, and base images."""

from __future__ import annotations

from cluster.lab import cache as shared
from cluster.lab.shell import run

DIRECTORY = (shared.DIRECTORY / "kubernetes").resolve()
CACHE = DIRECTORY / "cache"
WHEELS = CACHE / shared.dependencies_dir().name
BASE_IMAGES = {
    f"python:{shared.PYTHON}-slim": shared.PYTHON_PACKAGES,
    "node:26-slim": ("nodejs=26",),
    "eclipse-temurin:25-jre": ("openjdk=25",),
    "debian:13-slim": (),
}
"""The packages of conda-forge that make Debian the stand-in for each public image."""
_HOST_PACKAGES = (
    "containerd,runc,containernetworking-plugins,iptables,conntrack,iproute2,mount,procps,"
    "etcd-server,docker-registry,buildah,netavark,catatonit,openssl,curl,python3"
)
# Later versions of Kubernetes refuse cgroup v1 by default.
_PROGRAMS = ("kubernetes-server=1.34", "kubernetes-client=1.34", "kubernetes-helm=4.2", "coredns")


def fill() -> None:
    """Download what the hosts need."""
    CACHE.mkdir(parents=True, exist_ok=True)
    shared.build_debian(CACHE / "host", "trixie", "essential", _HOST_PACKAGES)
    shared.download_wheels(WHEELS)
    if not (complete := CACHE / "conda/complete").exists():
        print("Downloading Kubernetes and Helm. This happens once.", flush=True)
        create = ("micromamba", "create", "--yes", "--override-channels", "--channel=conda-forge")
        run(*create, "--prefix", complete.parent, *_PROGRAMS, timeout_s=3600)
        complete.touch()


def base_image(name: str) -> str:
    """Build the system that stands in for a public image. Returns its folder in the cache."""
    folder = name.replace(":", "-")
    shared.build_debian(CACHE / folder, "trixie", "essential", "passwd,netbase,tzdata")
    if packages := BASE_IMAGES[name]:
        shared.add_conda_packages(CACHE / folder, "opt/runtime", *packages)
    return folder
