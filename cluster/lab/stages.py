"""The stages of the demo. Each runs playbooks, checks the hosts itself, and returns a summary."""

from __future__ import annotations

import json
import re
import secrets
import shlex
import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from cluster.lab.controller import INVENTORY_DIR, Controller, changes_in
from cluster.lab.hosts import SHARED, WORK, Host
from cluster.lab.load import ORDER, Load, Payments
from cluster.lab.shell import require, run, wait_until

TLS = "/etc/fusee/tls"
FIRST_DRAIN = "Drain the replica]"
STOP_SSH = "systemctl kill --signal=KILL ssh; systemctl stop ssh"
WORKERS = 2
LARGE_ORDER = {"product": "kettle", "quantity": 10}
"""This order waits for an approval."""
BEFORE_STEP_WORKERS_RESTART = "Find the step workers that are enabled]"
AFTER_DRAIN = "Give the load balancer time to notice]"


@dataclass
class Lab:
    """Everything that a stage works with."""

    hosts: Sequence[Host]
    controller: Controller
    payments: Payments

    def on_all(self, script: str) -> list[str]:
        """Return the output of a command on each host."""
        return [host.run(script) for host in self.hosts]

    def pids(self) -> list[str]:
        """Return the process IDs of the replicas, which change with every restart."""
        return self.on_all("systemctl show --value --property=MainPID fusee")

    def releases(self) -> list[str]:
        """Return the ID of each host's current release."""
        return self.on_all("basename $(readlink /opt/fusee/current)")

    def status(self) -> Any:
        """Return the status document, once the group is healthy."""
        found: list[str] = []

        def ask() -> bool:
            found.append(self.hosts[0].run("fusee cluster status -o json"))
            return True

        wait_until(ask, "the group is healthy")
        return json.loads(found[-1])

    def restart_order(self) -> list[Host]:
        """Return the hosts in the order that a rolling play must follow."""
        primary = self.status()["primary"]["name"]
        return sorted(self.hosts, key=lambda host: host.name == primary)

    def load(self, *, retries: bool = False) -> Load:
        """Return customers, who order while the context is open."""
        return Load([host.address for host in self.hosts], retries=retries)

    def wipe_all(self) -> None:
        """Replace every host with a blank one."""
        for host in self.hosts:
            host.destroy()
            host.boot()
        for host in self.hosts:
            host.wait_for_ssh()

    def place_orders(self, count: int, order: object = ORDER) -> list[str]:
        """Start runs with the `fusee` command, at each host in turn, and return their IDs."""
        orders = [secrets.token_hex(8) for _ in range(count)]
        arguments = shlex.quote(json.dumps({"order": order}))
        for number, name in enumerate(orders):
            host = self.hosts[number % len(self.hosts)]
            host.run(f"fusee runs start checkout {name} {arguments}")
        return orders

    def require_paid(self, orders: Sequence[str]) -> None:
        """Wait until the orders are paid, and check that each has one payment."""
        for order in orders:
            wait_until(partial(self._is_paid, order), f"the order {order} is paid", 60)
        self.payments.require_one_each(orders)

    def _is_paid(self, order: str) -> bool:
        return '"paid"' in self.hosts[0].run(f"fusee runs show {order} -o json")

    def require_blank(self) -> None:
        """Check that no playbook has left anything on a host or on the controller."""
        traces = "ls -d /opt/fusee /etc/fusee /var/lib/fusee 2>&-; id -u fusee 2>&-; true"
        require(not any(self.on_all(traces)), "a host was changed")
        require(not (INVENTORY_DIR / "pki").exists(), "an authority was created")
        self.on_all("cmp --bytes=1M /dev/data /dev/zero")


def bad_input(lab: Lab) -> str:
    """Each mistake stops the deployment before it changes anything."""
    play, (a, b, c) = lab.controller.play, lab.hosts
    play("deploy", addresses={"a": a.address, "b": b.address}, refusal="needs three or five")
    twice = {"a": a.address, "b": b.address, "c": b.address}
    play("deploy", addresses=twice, refusal="have the same address")
    play("deploy", fusee_allow_shared_failure_domain=False, refusal="run on one machine")
    play("deploy", fusee_python="python3", refusal="but python3 is Python 3.11")
    b.run("mkfs.ext4 -q -L photos /dev/data")
    c.run("echo 'data without a signature' > /dev/data")
    checksum = "head --bytes=4M /dev/data | sha256sum"
    before = lab.on_all(checksum)
    output = play("deploy", refusal="holds data (ext4)")
    require("holds data (of an unknown kind)" in " ".join(output.split()), "raw data was accepted")
    require(lab.on_all(checksum) == before, "a disk that holds data was changed")
    for host in (b, c):
        host.run("blkdiscard --force /dev/data")
    lab.require_blank()
    return "refused: two hosts, one address twice, one machine, disks that hold data"


def check_mode(lab: Lab) -> str:
    """Check mode works on blank hosts."""
    changes = changes_in(lab.controller.play("deploy", "--check", "--diff"))
    require(changes > 0, "check mode announced no change")
    lab.require_blank()
    return f"announced {changes} changes on blank hosts and made none"


def deploy(lab: Lab) -> str:
    """One playbook takes blank hosts to a healthy, monitored group."""
    lab.controller.play("deploy")
    require(len(lab.status()["replicas"]) == 3, "the group does not have three members")
    require(set(lab.on_all("findmnt -no SOURCE /var/lib/fusee")) == {"/dev/data"}, "no data disk")
    lab.controller.play("status")
    _require_monitored(lab)
    analysis = lab.hosts[0].run("systemd-analyze security fusee | tail -1")
    exposure = float(re.findall(r": (\d+\.\d)", analysis)[0])
    require(exposure < 2, f"the unit is not hardened: {analysis}")
    return f"healthy and scraped; systemd rates the unit's exposure {exposure} of 10"


def second_run(lab: Lab) -> str:
    """A second deployment changes nothing, and refuses variables that would harm the group."""
    play, pids = lab.controller.play, lab.pids()
    play("deploy", fusee_user="other", refusal="Restore fusee_user")
    play("deploy", fusee_data_dir="/var/lib/fusee/other", refusal="Restore fusee_data_dir")
    play("rolling_restart", fusee_peer_port=7005, refusal="Restore fusee_address")
    play("rolling_upgrade", fusee_workers=WORKERS, refusal="cannot mix engines and servers")
    changes = changes_in(play("deploy"))
    require(changes == 0, f"the second run made {changes} changes")
    require(lab.pids() == pids, "the second run restarted a replica")
    return "changed=0; refused: another user, data directory, port and mode"


def chain(lab: Lab) -> str:
    """The manual's commands measure a chain of steps on the deployed group."""
    host, name = lab.hosts[0], f"chain-{secrets.token_hex(4)}"
    host.run(f"fusee runs start measure_chain {name} && fusee runs watch {name}")
    shown = host.run(f"fusee runs show {name}")
    times_us = [int(time) for time in re.findall(r'"p(?:50|99)_us": ?(\d+)', shown)]
    require(len(times_us) == 2 and 0 < times_us[0] <= times_us[1], f"no p50 and p99 in: {shown}")
    return "a step took {} µs at p50, and {} µs at p99".format(*times_us)


def upgrade(lab: Lab) -> str:
    """A new workflow version is rolled out in one pass, and no request fails."""
    lab.controller.shop_version = 2
    lab.controller.build_wheels()
    before = lab.releases()
    with lab.load() as load:
        lab.controller.play("rolling_upgrade")
    versions = load.verify(lab.payments)
    require(set(versions) == {"1", "2"}, f"orders by version: {versions}")
    require(len(set(lab.releases())) == 1 and lab.releases() != before, "a host was left out")
    return f"{versions['1']} orders on version 1, {versions['2']} on version 2, none failed or lost"


def rollback(lab: Lab) -> str:
    """An installed release is activated by its ID, once it can continue all open runs."""
    current = lab.releases()[0]
    previous = lab.hosts[0].run(f"ls -t /opt/fusee/releases | grep -v {current} | head -1")
    # Version 1 has no code for an open run of version 2, so this stage has no load.
    (waiting,), pids = lab.place_orders(1, LARGE_ORDER), lab.pids()
    lab.controller.play("rolling_upgrade", fusee_release=previous, refusal="check has failed")
    restarted = sum(old != new for old, new in zip(pids, lab.pids(), strict=True))
    require(restarted == 1, f"{restarted} replicas were restarted")
    require(set(lab.releases()) == {current}, "a host has kept the release that failed its check")
    lab.hosts[0].run(f"fusee runs signal {waiting} approval true")
    lab.require_paid([waiting])

    lab.controller.play("rolling_upgrade", fusee_release=previous)
    require(set(lab.releases()) == {previous}, "a host was left out")
    lab.controller.shop_version = 1
    lab.controller.build_wheels()
    return f"an open order stopped it at one host; then every host returned to {previous}"


def broken_release(lab: Lab) -> str:
    """A bad setting stops no replica. An application that cannot start is rolled back."""
    play, pids = lab.controller.play, lab.pids()
    play("rolling_restart", fusee_config={"drian": "5s"}, refusal="did you mean")
    require(lab.pids() == pids, "a misspelt setting restarted a replica")
    with lab.load() as load:
        play("rolling_restart", fusee_command="uvicorn absent:app", refusal="runs its previous")
        lab.status()
    restarted = sum(old != new for old, new in zip(pids, lab.pids(), strict=True))
    require(restarted == 1, f"{restarted} replicas were restarted")
    return (
        f"one host tried it and went back; {load.verify(lab.payments).total()} orders, none failed"
    )


def unreachable(lab: Lab) -> str:
    """A host that disappears during a rolling play never costs the quorum."""
    play, pids = lab.controller.play, lab.pids()
    second = lab.restart_order()[1]
    unplug = (AFTER_DRAIN, lambda: second.set_connected(False))
    try:
        play("rolling_restart", trigger=unplug, refusal="so it was not stopped")
    finally:
        second.set_connected(True)
    require(lab.pids() == pids, "a replica was stopped although the quorum needed it")

    # Only SSH fails now. The play stops at that host, and the next run finishes the rest.
    first, second, _ = lab.restart_order()
    lab.controller.variables["fusee_config"] = {"drain": "11s"}
    stop_ssh = (FIRST_DRAIN, lambda: second.run(STOP_SSH))
    with lab.load() as load:
        try:
            play("rolling_upgrade", trigger=stop_ssh, refusal="so no later host was stopped")
        finally:
            second.run("systemctl start ssh")
        interrupted = lab.pids()
        play("rolling_upgrade")
    for host, before, between, after in zip(lab.hosts, pids, interrupted, lab.pids(), strict=True):
        expected = (True, False) if host is first else (False, True)
        require((before != between, between != after) == expected, f"{host.name}: wrong restarts")
    orders = load.verify(lab.payments).total()
    return f"stopped with a quorum, and the next run finished; {orders} orders, none failed"


def rotation(lab: Lab) -> str:
    """An expired certificate stops a rolling play. A rotation needs no restart."""
    host, pids, pki = lab.hosts[2], lab.pids(), INVENTORY_DIR / "pki"
    public_key = WORK / "c.pub"
    public_key.write_text(host.run(f"openssl x509 -in {TLS}/c.pem -noout -pubkey"))
    signer = ("-CA", pki / "ca.pem", "-CAkey", pki / "ca.key", "-force_pubkey", public_key)
    expired = run("openssl", "x509", "-new", "-subj", "/CN=c", *signer, "-days", "0")
    host.run(f"echo {shlex.quote(expired)} > {TLS}/c.pem")
    lab.controller.play("rolling_restart", refusal="The certificate on c expired")
    lab.controller.play("rotate_certificates", fusee_cluster_name="x", refusal="cannot be renamed")

    def checksums() -> set[str]:
        return set("\n".join(lab.on_all(f"sha256sum {TLS}/*")).splitlines())

    before = checksums()
    with lab.load() as load:
        lab.controller.play("rotate_certificates", fusee_pki_new_authority=True)
    kept = before & checksums()
    require(not kept, f"not replaced: {kept}")
    authority = (pki / "ca.pem").read_text().strip()
    require(set(lab.on_all(f"cat {TLS}/ca.pem")) == {authority}, "the old authority is trusted")
    require(lab.pids() == pids, "the rotation restarted a replica")
    orders = load.verify(lab.payments).total()
    return f"new authority, keys and certificates without a restart; {orders} orders, none failed"


def replacement(lab: Lab) -> str:
    """A host loses its system and its disk, and a blank one takes its place."""
    epoch, host = lab.status()["cluster"]["epoch"], lab.hosts[1]
    with lab.load(retries=True) as load:
        if lab.status()["primary"]["name"] != host.name:
            host.run(f"fusee cluster failover --to {host.name} --yes")
        host.destroy()
        host.boot()
        host.wait_for_ssh()
        lab.controller.play("replace_replica", fusee_replace=host.name)
    require(lab.status()["cluster"]["epoch"] > epoch, "the members did not change")
    # The new replica answers for the orders from its own copy once it leads.
    if lab.status()["primary"]["name"] != host.name:
        host.run(f"fusee cluster failover --to {host.name} --yes")
    orders = load.verify(lab.payments).total()
    _require_monitored(lab)
    return f"the primary's host was wiped; {orders} orders, none lost, {len(load.failures)} resent"


def step_workers(lab: Lab) -> str:
    """Two hosts run step workers. A bad release takes one down, and a play can be interrupted."""
    controller, token, (a, b, c) = lab.controller, secrets.token_hex(16), lab.hosts
    before = dict(controller.variables)
    lines = shlex.quote(f"[named]\nname=labels roles=work token={token}")
    lab.on_all(f"echo {lines} | install -o fusee -m 400 /dev/stdin /etc/fusee/web-tokens")
    web = {"api": "0.0.0.0:7118", "web": {"token_file": "/etc/fusee/web-tokens"}}
    controller.variables |= {
        "fusee_config": before.get("fusee_config", {}) | web,
        "fusee_step_worker_module": "shop.workflows",
        "fusee_step_worker_pools": ["labels"],
        "fusee_step_worker_urls": [f"http://{host.address}:7118" for host in lab.hosts],
        "fusee_step_worker_token": token,
        "fusee_step_worker_processes": 2,
        "fusee_step_worker_pip_arguments": before["fusee_pip_arguments"],
    }
    controller.has_remote_step = True
    controller.build_wheels()
    controller.play("rolling_upgrade")

    def play(release: int, **more: Any) -> str:
        environment = {"LABEL_RELEASE": str(release)}
        return controller.play("step_workers", fusee_step_worker_environment=environment, **more)

    def pids() -> list[str]:
        show = "systemctl show --value --property=MainPID fusee-work@1 fusee-work@2"
        return [pid for host in (b, c) for pid in host.run(show).split()]

    def require_label(release: int) -> None:
        name, label = secrets.token_hex(8), f"label of release {release}"
        a.run(f"fusee runs start label {name}")
        wait_until(lambda: label in a.run(f"fusee runs show {name}"), f"a run has the {label}", 60)

    play(1)
    require_label(1)
    running = pids()
    require(changes_in(play(1)) == 0 and pids() == running, "the second run changed something")

    play(2, fusee_step_worker_module="shop.absent", refusal="no later step worker was restarted")
    require(pids()[1:] == running[1:], "a bad release took more than one step worker down")
    require_label(1)

    stop_ssh = (BEFORE_STEP_WORKERS_RESTART, lambda: b.run(STOP_SSH))
    try:
        play(2, trigger=stop_ssh, refusal="so no later host was changed")
    finally:
        b.run("systemctl start ssh")
    require(pids()[1:] == running[1:], "the interrupted play has restarted a later step worker")
    play(2)
    require(not {*running, "0"} & {*pids()}, "the next play left a step worker out")
    require_label(2)

    for host in (b, c):
        host.run("systemctl disable --now fusee-work@1 fusee-work@2")
    controller.variables, controller.has_remote_step = before, False
    controller.build_wheels()
    return "a bad release stopped one of four, and an interrupted upgrade was finished"


def workers(lab: Lab) -> str:
    """Blank hosts become servers with workers, encryption and a backup, and are upgraded."""
    lab.wipe_all()
    lab.controller.shop_version = 1
    lab.controller.build_wheels()
    lab.controller.variables |= {
        "fusee_workers": WORKERS,
        "fusee_encryption_keys": [secrets.token_hex(32)],
        "fusee_backup_url": "file:///srv/shared/backup",
    }
    shutil.rmtree(SHARED / "backup", ignore_errors=True)
    lab.controller.play("deploy", refusal="is not a directory that the user fusee can write to")
    lab.hosts[0].run("install -d -o fusee /srv/shared/backup")
    lab.controller.play("deploy")
    count = WORKERS * len(lab.hosts)
    _require_monitored(lab)
    _wait_for_metric(lab, 'sum(up{job="fusee-workers"})', count)
    orders, waiting = lab.place_orders(3), lab.place_orders(3, LARGE_ORDER)
    lab.controller.shop_version = 2
    lab.controller.build_wheels()

    def order_during_upgrade() -> None:
        orders.extend(lab.place_orders(3))

    lab.controller.play("rolling_upgrade", trigger=(AFTER_DRAIN, order_during_upgrade))
    _wait_for_metric(lab, "max(fusee_server_workers)", count)
    for order in waiting:
        lab.hosts[1].run(f"fusee runs signal {order} approval true")
    orders += waiting + lab.place_orders(3)
    lab.require_paid(orders)
    return f"{count} workers; {len(orders)} orders around a rolling upgrade, each paid once"


def restore(lab: Lab) -> str:
    """All hosts are lost, and blank ones continue from the backup."""
    paid, waiting = lab.place_orders(3), lab.place_orders(3, LARGE_ORDER)
    lab.require_paid(paid)
    lab.controller.play("backup_now")
    lab.hosts[0].run("systemctl start fusee-backup-verify")
    objects = [path.read_bytes() for path in SHARED.rglob("*") if path.is_file()]
    require(any(waiting[0].encode() in data for data in objects), "the backup lacks an order")
    require(not any(b"kettle" in data for data in objects), "the backup has a plaintext payload")
    lab.controller.play("restore", refusal="has a replica's data or a running replica")
    lab.wipe_all()
    lab.controller.play("restore")
    lab.controller.play("backup_resume")
    for order in waiting:
        lab.hosts[1].run(f"fusee runs signal {order} approval true")
    lab.require_paid(paid + waiting + lab.place_orders(3))
    return "all three hosts were wiped; finished orders are kept, and waiting ones complete"


def _wait_for_metric(lab: Lab, expression: str, value: int) -> None:
    query = f"promtool query instant http://127.0.0.1:9090 '{expression}'"
    wait_until(lambda: f"=> {value} " in lab.hosts[0].run(query), f"{expression} is {value}")


def _require_monitored(lab: Lab) -> None:
    _wait_for_metric(lab, "count(fusee_replica_info)", 3)
    lab.hosts[0].run(
        "ls /var/lib/grafana/dashboards/fusee/*.json /etc/grafana/provisioning/*/*.yml"
    )


STAGES: dict[str, Callable[[Lab], str]] = {
    stage.__name__.replace("_", "-"): stage
    for stage in (
        bad_input,
        check_mode,
        deploy,
        second_run,
        chain,
        upgrade,
        rollback,
        broken_release,
        unreachable,
        rotation,
        replacement,
        step_workers,
        workers,
        restore,
    )
}
