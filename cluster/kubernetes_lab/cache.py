"""What the lab downloads once: the hosts' system, Kubernetes, Helm, and base images."""

from __future__ import annotations

from cluster.lab import cache as shared
from cluster.lab.shell import run

DIRECTORY = (shared.DIRECTORY / "kubernetes").resolve()
CACHE = DIRECTORY / "cache"
WHEELS = CACHE / shared.dependencies_dir().name
BASE_IMAGES = {
    "python:3.13-slim": ("python3", "python3-pip", "python-is-python3"),
    "node:22-slim": ("nodejs",),
    "eclipse-temurin:21-jre": ("openjdk-21-jre-headless",),
    "debian:13-slim": (),
}
"""The Debian packages of the stand-in for each public image."""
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
    shared.download_wheels(WHEELS, "3.13")
    if not (complete := CACHE / "conda/complete").exists():
        print("Downloading Kubernetes and Helm. This happens once.", flush=True)
        create = ("micromamba", "create", "--yes", "--override-channels", "--channel=conda-forge")
        run(*create, "--prefix", complete.parent, *_PROGRAMS, timeout_s=3600)
        complete.touch()


def base_image(name: str) -> str:
    """Build the system that stands in for a public image. Returns its folder in the cache."""
    folder = name.partition(":")[0]
    packages = ",".join(("passwd", "netbase", "tzdata", *BASE_IMAGES[name]))
    shared.build_debian(CACHE / folder, "trixie", "essential", packages)
    return folder
