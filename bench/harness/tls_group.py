"""The certificates and configuration files of three replicas that use TLS on loopback."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from bench.harness.deployment import REPLICAS, ROOT, cluster_command, group_addresses, run_fusee


class TlsGroup:
    """Writes the files. Start a process with each of `configs`, and then call `init`.

    `route` takes the address that a replica binds, and returns the one that its peers use.
    """

    def __init__(self, directory: Path, route: Callable[[str], str] = str) -> None:
        self._tls, binds = directory / "tls", group_addresses()
        self._addresses = {name: route(address) for name, address in binds.items()}
        self.server_addresses = group_addresses()
        """Where workers reach the replicas, if those are servers."""
        self.configs = {name: directory / f"{name}.toml" for name in REPLICAS}
        self.worker_config = directory / "worker.toml"
        run_fusee(
            ROOT,
            "cluster",
            "certs",
            str(self._tls),
            *REPLICAS,
            "--worker=worker",
            "--cluster=fusee",
        )
        certificates = f'certificates = "{self._tls}"\n'
        members = ", ".join(f'{name} = "{address}"' for name, address in self._addresses.items())
        for name, path in self.configs.items():
            path.write_text(
                f'dir = "{directory / name}"\n'
                f'[server]\nlisten = "{self.server_addresses[name]}"\n'
                f'[cluster]\nme = "{name}"\nlisten = "{binds[name]}"\n'
                f"replicas = {{ {members} }}\n{certificates}"
            )
        self.worker_config.write_text(f"[worker]\n{certificates}")

    def url(self, route: Callable[[str], str] = str) -> str:
        """Return the URL with which a worker reaches the servers."""
        return "fusee://" + ",".join(map(route, self.server_addresses.values()))

    def init(self) -> None:
        """Form the group."""
        files = {"cert": "a.pem", "key": "a.key", "ca": "ca.pem"}
        options = [f"--tls-{option}={self._tls / name}" for option, name in files.items()]
        cluster_command(ROOT, self._addresses, "init", *options)
