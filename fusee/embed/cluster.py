"""`Cluster`: which replica of a group this is, and where all of them are."""

from __future__ import annotations

import os
from collections.abc import Mapping
from ipaddress import ip_address
from pathlib import Path

from fusee.base.addresses import join_address, split_address
from fusee.base.names import LABEL
from fusee.io.tls import Tls, TlsFiles
from fusee.vr.quorum import GROUP_SIZES


class Cluster:
    """A group of one, three or five replicas of an application, one of them this process.

        Cluster("a", {"a": "10.0.0.1:7001", "b": "10.0.0.2:7001", "c": "10.0.0.3:7001"},
                name="orders", certificates="/etc/fusee/tls")

    me: this replica. replicas: where each can be reached by the others, "host:port". name: the
    cluster's. certificates: the directory that has `ca.pem`, `<me>.pem` and `<me>.key`, as
    `fusee cluster certs` makes them. listen: what to bind, default this replica's own address.
    plain: True talks without TLS, for networks that are secured otherwise; on loopback that
    needs no word.

    A group of one is as durable as its disk, and `fusee cluster grow` makes it three while it runs.
    Once the group is founded its own table of members counts, not these addresses.
    """

    def __init__(
        self,
        me: str,
        replicas: Mapping[str, str],
        *,
        name: str = "fusee",
        certificates: str | os.PathLike[str] | None = None,
        listen: str | None = None,
        plain: bool = False,
    ) -> None:
        """Raises ValueError for what cannot be a group."""
        for label in (name, *replicas):
            if not LABEL.fullmatch(label):
                raise ValueError(
                    f"{label!r}: names of clusters and replicas are of lower case letters, digits"
                    " and inner hyphens, at most 63"
                )
        if me not in replicas:
            raise ValueError(f"Cluster({me!r}, ...): this replica is not among {list(replicas)}")
        if len(replicas) not in GROUP_SIZES:
            raise ValueError(f"a group has one, three or five replicas, not {len(replicas)}")
        addresses = {replica: split_address(text) for replica, text in replicas.items()}
        if len(set(addresses.values())) != len(addresses):
            raise ValueError("two replicas have one address")
        self.me = me
        self.name = name
        self.replicas = dict(replicas)
        self.listen = None if listen is None else split_address(listen)
        self.certificates = None if certificates is None else Path(certificates)
        self._plain = plain
        self.check_secured(replicas)

    def check_secured(self, replicas: Mapping[str, str]) -> None:
        """Raise ValueError if these addresses need TLS, and neither it nor `plain` was given."""
        if self.certificates is not None or self._plain:
            return
        far = [
            f"replica {name} is not on this machine"
            for name, address in replicas.items()
            if not _is_loopback(split_address(address)[0])
        ]
        if self.listen is not None and not _is_loopback(self.listen[0]):
            far.append(f"listen={join_address(*self.listen)!r} lets other machines in")
        if far:
            raise ValueError(
                f"{far[0]} and there are no certificates: pass"
                " certificates=DIR (`fusee cluster certs` makes some to try it), or plain=True"
                " where the network is secured otherwise"
            )

    def tls(self) -> Tls | None:
        """Return what secures the connections, None without certificates. Raises `TlsRefused`."""
        if self.certificates is None:
            return None
        place = self.certificates
        return Tls(TlsFiles(place / f"{self.me}.pem", place / f"{self.me}.key", place / "ca.pem"))


def _is_loopback(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
