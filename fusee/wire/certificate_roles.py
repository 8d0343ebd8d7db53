"""The names in the certificates of workers, and what each side of a session checks.

    a replica or an operator    <name>.<cluster>.fusee.internal
    a worker or a client        <name>.<cluster>.fusee-worker.internal

A replica's port accepts only the first form, so a worker's certificate can neither join the group
nor change its membership. The port for workers accepts both.
"""

from collections.abc import Set as AbstractSet

from fusee.wire.hello import certificate_name

_SUFFIXES = (".fusee.internal", ".fusee-worker.internal")


def worker_certificate_name(cluster: str, worker: str) -> str:
    """Return the DNS name that a worker's or client's certificate carries as subjectAltName."""
    return f"{worker}.{cluster}.fusee-worker.internal"


def clusters_of(names: AbstractSet[str]) -> set[str]:
    """Return the clusters to which the names of a certificate belong, in any role."""
    return {
        name.removesuffix(suffix).partition(".")[2]
        for name in names
        for suffix in _SUFFIXES
        if name.endswith(suffix)
    } - {""}


def check_worker_certificate(own: AbstractSet[str], shown: AbstractSet[str]) -> str | None:
    """On a server with the names `own`, return why a caller's certificate is refused, or None."""
    if clusters_of(own) & clusters_of(shown):
        return None
    wanted = worker_certificate_name(min(clusters_of(own), default="<cluster>"), "*")
    return (
        f"the certificate is for {_listed(shown)}, but {wanted} is expected as its subjectAltName"
    )


def check_server_certificate(own: AbstractSet[str], shown: AbstractSet[str]) -> str | None:
    """On a worker with the names `own`, return why a server's certificate is refused, or None.

    Another worker's certificate is refused, so that a worker cannot pose as the server.
    """
    suffixes = tuple(certificate_name(cluster, "") for cluster in clusters_of(own))
    if any(name.endswith(suffixes) for name in shown):
        return None
    wanted = certificate_name(min(clusters_of(own), default="<cluster>"), "*")
    return f"the server's certificate is for {_listed(shown)}, but {wanted} is expected"


def _listed(names: AbstractSet[str]) -> str:
    return ", ".join(sorted(names)[:4])[:200] or "no name at all"
