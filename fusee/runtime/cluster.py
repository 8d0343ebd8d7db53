"""`Cluster`: the replicas of a group, and which of them this process is."""

import os
from collections.abc import Mapping
from datetime import timedelta
from pathlib import Path

from fusee.base.addresses import is_loopback, join_address, plain_address, split_address
from fusee.base.durations import to_us
from fusee.base.language import worded
from fusee.base.limits import SILENCE_NS_MAX, SILENCE_NS_MIN
from fusee.base.names import LABEL
from fusee.io.net.tls import Tls, TlsFiles
from fusee.runtime.config import tls_files_of
from fusee.vr.quorum import GROUP_SIZES
from fusee.vr.state import ProtocolTiming
from fusee.wire.hello import certificate_name


class Cluster:
    """A group of one, three or five replicas of an application, one of which is this process.

        Cluster("a", {"a": "10.0.0.1:7001", "b": "10.0.0.2:7001", "c": "10.0.0.3:7001"},
                name="orders", certificates="/etc/fusee/tls")

    A group of one is as durable as its disk, and `fusee cluster grow` makes it three while it runs.
    Once the group is initialized, its own member table is used instead of these addresses;
    `fusee cluster set-address` records a changed one.

    Timeouts are durations: "500ms", a timedelta, or seconds. Give every replica the same values.

    Args:
        me: The name of this replica.
        replicas: The name of each replica, and the "host:port" at which the others reach it.
        name: The name of the cluster.
        certificates: A directory with `ca.pem`, `<me>.pem` and `<me>.key`, as `fusee cluster certs`
            creates them, or with cert-manager's `ca.crt`, `tls.crt` and `tls.key`.
        listen: The address to bind. The default is this replica's own address.
        plain: True allows connections without TLS, on a network that is secured in another way. It
            is not needed if all addresses are on loopback, and only this user and root connect.
        silence_timeout: How long the other replicas wait for a silent primary before they replace
            it, from 150 ms to one hour. It matters for a host that hangs; a killed process is
            noticed at once.
        max_silence_timeout: The limit for back-off. If primaries keep being replaced because their
            processes pause, the group waits longer for the next few minutes, but no longer than
            this. The default is 60 s, or `silence_timeout` if that is longer. Equal values turn
            back-off off.
        hang_timeout: How long the application may block the primary's event loop before the
            primary hands over, from 150 ms to one hour. By default that is 10 s, and a step that
            blocks the loop does not count. With this argument, it does.
        cert_file: This replica's certificate (PEM), instead of the one in `certificates`.
        key_file: The certificate's private key (PEM), instead of the one in `certificates`.
        ca_file: The cluster's certificate authority (PEM), instead of the one in `certificates`.

    Raises:
        ValueError: The arguments do not describe a valid group, or it needs TLS and has no
            certificates.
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
        silence_timeout: str | timedelta | float = "1s",
        max_silence_timeout: str | timedelta | float | None = None,
        hang_timeout: str | timedelta | float | None = None,
        cert_file: str | os.PathLike[str] | None = None,
        key_file: str | os.PathLike[str] | None = None,
        ca_file: str | os.PathLike[str] | None = None,
    ) -> None:
        for label in (name, *replicas):
            if not LABEL.fullmatch(label):
                raise ValueError(
                    f"{label!r}: names of clusters and replicas consist of at most 63 lower case"
                    " letters, digits and inner hyphens"
                )
        if me not in replicas:
            given = worded(f"Cluster({me!r}, ...)", f"cluster.me is {me!r}")
            raise ValueError(f"{given}: this replica is not among {list(replicas)}")
        if len(replicas) not in GROUP_SIZES:
            raise ValueError(f"a group has one, three or five replicas, not {len(replicas)}")
        addresses = {replica: split_address(text) for replica, text in replicas.items()}
        if len(set(addresses.values())) != len(addresses):
            raise ValueError("two replicas have one address; give each its own host and port")
        self.me = me
        self.name = name
        self.replicas = {replica: plain_address(text) for replica, text in replicas.items()}
        self.listen = None if listen is None else split_address(listen)
        self.certificates = None if certificates is None else Path(certificates)
        files = tls_files_of(me, certificates, cert_file, key_file, ca_file)
        self.tls_files = None if files is None else TlsFiles(*files)
        self.timing = _timing(silence_timeout, max_silence_timeout, hang_timeout)
        self.plain = plain
        self.check_secured(replicas)

    def check_secured(self, replicas: Mapping[str, str]) -> None:
        """Raise ValueError if these addresses need TLS, and neither it nor `plain` was given."""
        if self.tls_files is not None or self.plain:
            return
        far = [
            f"replica {name} is not on this machine"
            for name, address in replicas.items()
            if not is_loopback(split_address(address)[0])
        ]
        if self.listen is not None and not is_loopback(self.listen[0]):
            far.append(f"listen={join_address(*self.listen)!r} lets other machines in")
        if far:
            secure = worded("pass certificates=DIR", "set cluster.certificates")
            plain = worded("plain=True", "cluster.plain")
            raise ValueError(
                f"{far[0]} and there are no certificates: {secure} (`fusee cluster certs` makes"
                f" some to try it), or {plain} where the network is secured otherwise"
            )

    def tls(self) -> Tls | None:
        """Load the TLS settings, or return None without certificates. Raises `TlsRefused`."""
        return None if self.tls_files is None else Tls(self.tls_files)


def certificate_mismatch(cluster: Cluster, tls: Tls) -> str | None:
    """Return a message if the certificate lacks the name that the other replicas expect."""
    wanted = certificate_name(cluster.name, cluster.me)
    if wanted in tls.names:
        return None
    return (
        f"the certificate is for {', '.join(sorted(tls.names))}, but replica {cluster.me!r} of"
        f" cluster {cluster.name!r} needs one for {wanted}, so other replicas will refuse it."
        " Correct the name of the cluster or the replica, or use another certificate"
    )


def _timing(
    silence: str | timedelta | float,
    limit: str | timedelta | float | None,
    hang: str | timedelta | float | None,
) -> ProtocolTiming:
    silence_ns = _timeout_ns("silence_timeout", silence)
    if limit is None:
        limit_ns = max(silence_ns, ProtocolTiming().silence_max_ns)
    else:
        limit_ns = _timeout_ns("max_silence_timeout", limit)
    if limit_ns < silence_ns:
        raise ValueError(
            f"max_silence_timeout={limit!r} is shorter than silence_timeout={silence!r}; make them"
            " equal to turn back-off off"
        )
    return ProtocolTiming(
        silence_ns=silence_ns,
        quorum_ns=2 * silence_ns // 3,
        silence_max_ns=limit_ns,
        hang_ns=0 if hang is None else _timeout_ns("hang_timeout", hang),
    )


def _timeout_ns(name: str, value: str | timedelta | float) -> int:
    try:
        timeout_ns = 1000 * to_us(value)
    except (TypeError, ValueError) as error:
        raise type(error)(f"{name}: {error}") from None
    if not SILENCE_NS_MIN <= timeout_ns <= SILENCE_NS_MAX:
        raise ValueError(f'{name}={value!r} is out of range: use from "150ms" to "1h"')
    return timeout_ns
