"""Initialize, inspect, fail over, kill and restart a group of three real processes."""

from __future__ import annotations

import json
import subprocess
import sys
from itertools import count
from threading import Event, Thread

import pytest

from cluster.local.ports import free_ports
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.submitter import DeviceSubmitter
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.host.clock import SystemClock
from fusee.io.wal.replica_open import open_replica_log
from tests.support.apps import dev_shop as shop
from tests.support.children import ROOT, environment
from tests.support.fakes.owners import live
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real


class Machines:
    """Replicas, each a process with a directory and a port of its own."""

    def __init__(self, path, count=3):
        self.path = path
        self.ports = free_ports(count)
        self.processes = {}

    @property
    def addresses(self):
        return [f"127.0.0.1:{port}" for port in self.ports]

    def start(self, slot):
        """Start a replica; return what it says it is."""
        self.processes[slot] = subprocess.Popen(
            [
                sys.executable,
                "-m",
                "tests.support.groups.member_process",
                str(self.path / f"r{slot}"),
                f"r{slot}",
                str(self.ports[slot]),
            ],
            cwd=ROOT,
            env=environment(),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        return self.hear(slot)

    def hear(self, slot):
        return self.processes[slot].stdout.readline().strip()

    def wait_for_members(self):
        """Wait until all listen again. `cluster init` waits only for a majority."""
        assert [self.hear(slot) for slot in range(3)] == ["member"] * 3

    def commit(self, slot, text):
        stdin = self.processes[slot].stdin
        stdin.write(text + "\n")
        stdin.flush()
        return self.hear(slot)

    def have_committed(self, text, *slots):
        """Have whoever leads of these commit something; return its slot. The lead may move."""
        while True:
            for slot in slots or sorted(self.processes):
                if self.commit(slot, text) == "committed":
                    return slot

    def kill(self, slot):
        process = self.processes.pop(slot)
        process.kill()
        process.communicate()


@pytest.fixture
def machines(tmp_path, request):
    found = Machines(tmp_path, getattr(request, "param", 3))
    yield found
    for slot in list(found.processes):
        found.kill(slot)


def status(fusee, seed):
    result = fusee("cluster", "status", "-o", "json", "--seed", seed)
    return json.loads(result.stdout)


def until_state(fusee, seed, state, claim=lambda look: True):
    """Look until the group is in a state and a claim holds."""
    return wait_until(
        lambda: status(fusee, seed), lambda look: look["state"] == state and claim(look)
    )


def test_a_group_from_empty_directories_to_a_failover_and_back(fusee, machines):
    seeds = ",".join(machines.addresses)
    assert [machines.start(slot) for slot in range(3)] == ["blank"] * 3
    assert fusee("cluster", "status", "--seed", seeds).exit_code == 4

    first = fusee("cluster", "init", "--seed", seeds)
    assert first.exit_code == 0, first.stderr
    machines.wait_for_members()
    again = fusee("cluster", "init", "--seed", seeds)
    assert again.stdout.splitlines()[:4] == first.stdout.splitlines()[:4]

    until_state(fusee, machines.addresses[0], "healthy")
    target = (machines.have_committed("before") + 1) % 3
    moved = fusee("cluster", "failover", "--to", f"r{target}", "--yes", "--seed", seeds)
    assert moved.exit_code == 0, moved.stderr

    target = machines.have_committed("after")
    machines.kill(target)
    old = machines.have_committed("without it")
    look = until_state(fusee, machines.addresses[old], "degraded")
    assert look["primary"]["replica"] != target
    assert look["commit_op"] >= 2
    lost = fusee("cluster", "check", "--can-lose", f"r{old}", "--seed", machines.addresses[old])
    assert lost.exit_code == 1

    # By its own directory: the members are in its superblock.
    assert machines.start(target) == "member"
    until_state(fusee, machines.addresses[target], "healthy")
    own = fusee("node", "status", "--dir", machines.path / f"r{target}", "-o", "json")
    assert (own.exit_code, json.loads(own.stdout)["name"]) == (0, f"r{target}")
    history = fusee("cluster", "history", "--seed", seeds, "-o", "json")
    views = json.loads(history.stdout)
    assert {"handover", "connection_lost"} <= {one["reason"] for one in views}
    assert all((one["reason"] == "handover") == bool(one["by"]) for one in views)


def test_an_engine_that_ran_alone_goes_on_as_a_group(fusee, machines):
    with live(machines.path / "r1") as owner:
        owner.start(shop.checkout, "order-1", "tea", 2)
        owner.until_waiting("order-1", 3)
    for slot in range(3):
        assert machines.start(slot) == "blank"
    seeds = ",".join(machines.addresses)
    refused = fusee("cluster", "init", "--seed", seeds)
    assert refused.exit_code == 5
    assert "fusee cluster init --from r1" in refused.stderr

    nobodys = fusee("cluster", "init", "--from", machines.path, "--seed", seeds)
    assert nobodys.exit_code == 9, nobodys.stderr

    log = machines.path / "r1"
    founded = fusee("cluster", "init", "--from", log, "--seed", seeds, "-o", "json")
    assert founded.exit_code == 0, founded.stderr
    assert json.loads(founded.stdout)["members"][0]["name"] == "r1"
    machines.wait_for_members()

    def is_level(look):  # A group is healthy though a disk is a little behind.
        return {replica["durable_op"] for replica in look["replicas"]} == {look["commit_op"]}

    look = until_state(fusee, machines.addresses[0], "healthy", is_level)
    assert look["commit_op"] > 0


def test_what_was_reserved_survives_its_process_and_is_released_or_used(fusee, machines):
    for slot in (0, 1):
        assert machines.start(slot) == "blank"
    seeds = ",".join(machines.addresses)
    missing = fusee("cluster", "init", "--seed", seeds, "--timeout", "0.1")
    assert missing.exit_code == 5
    assert "every replica must answer: connection refused" in missing.stderr

    machines.start(2)
    aborted = fusee("cluster", "init", "--abort", "--seed", seeds)
    assert (aborted.exit_code, aborted.stdout) == (0, "nothing was reserved\n")
    assert fusee("cluster", "init", "--seed", seeds).exit_code == 0
    machines.wait_for_members()
    too_late = fusee("cluster", "init", "--abort", "--seed", seeds)
    assert too_late.exit_code == 5
    assert "has already joined the group" in too_late.stderr


def test_a_replica_that_lost_its_directory_does_not_come_back_by_init(fusee, machines):
    seeds = ",".join(machines.addresses)
    for slot in range(3):
        machines.start(slot)
    assert fusee("cluster", "init", "--seed", seeds).exit_code == 0
    machines.wait_for_members()
    machines.kill(1)
    (machines.path / "r1").rename(machines.path / "lost")
    assert machines.start(1) == "blank"

    look = until_state(fusee, machines.addresses[0], "degraded")
    assert [reason["code"] for reason in look["reasons"]] == ["replica_blank"]
    result = fusee("cluster", "init", "--seed", seeds)
    assert result.exit_code == 5
    assert "a replica that lost its directory rejoins with fusee cluster replace" in result.stderr


class Load(Thread):
    """Has whoever leads commit one line after the other."""

    def __init__(self, machines, slots):
        super().__init__()
        self.committed = []
        self._machines = machines
        self._slots = slots
        self._is_over = Event()

    def run(self):
        for number in count():
            for slot in self._slots:
                if self._machines.commit(slot, f"line {number}") == "committed":
                    self.committed.append(f"line {number}\n".encode())
            if self._is_over.is_set():
                return

    def end(self):
        self._is_over.set()
        self.join()
        return self.committed


def lines_in(path):
    """Return what the log of a member holds, read from its files."""
    device = FileDevice(path, candidate_methods()[-1], 100_000)
    submitter = DeviceSubmitter(device, lambda call: None, SystemClock())
    log = open_replica_log(device, submitter=submitter).log
    batches = log.batches(1, log.head.op, 1 << 30)
    submitter.close()
    device.close()
    return b"".join(batch.data for batch in batches)


def test_a_blank_replica_takes_the_place_of_a_lost_one_under_load(fusee, machines):
    seeds = ",".join(machines.addresses)
    for slot in range(3):
        machines.start(slot)
    assert fusee("cluster", "init", "--seed", seeds).exit_code == 0
    machines.wait_for_members()
    look = until_state(fusee, machines.addresses[0], "healthy")
    lost = (look["primary"]["replica"] + 1) % 3
    left = [slot for slot in range(3) if slot != lost]
    machines.kill(lost)
    (machines.path / f"r{lost}").rename(machines.path / "lost")
    assert machines.start(lost) == "blank"
    load = Load(machines, left)
    load.start()

    command = ("cluster", "replace", f"r{lost}", "--with", machines.addresses[lost])
    replaced = fusee(*command, "--seed", machines.addresses[left[0]])
    assert replaced.exit_code == 0, replaced.stderr
    assert machines.hear(lost) == "member"
    assert replaced.stdout.endswith("is a member since epoch 2\n")
    until_state(fusee, machines.addresses[left[0]], "healthy")
    committed = load.end()
    machines.kill(left[1])
    machines.have_committed("with the new one")
    again = fusee(*command, "--seed", machines.addresses[left[0]])
    assert (again.exit_code, again.stdout) == (0, replaced.stdout)

    machines.kill(left[0])
    machines.kill(lost)
    there = lines_in(machines.path / f"r{lost}")
    assert committed
    assert [line for line in [*committed, b"with the new one"] if line not in there] == []


@pytest.mark.parametrize("machines", [5], indirect=True)
def test_a_group_of_one_becomes_three_and_five_while_it_commits(fusee, machines):
    seed = machines.addresses[0]
    assert machines.start(0) == "blank"
    assert fusee("cluster", "init", "--seed", seed).exit_code == 0
    assert machines.hear(0) == "member"
    load = Load(machines, [0])
    load.start()
    for new, epoch in (((1, 2), 2), ((3, 4), 3)):
        assert [machines.start(slot) for slot in new] == ["blank"] * 2
        addresses = ",".join(machines.addresses[slot] for slot in new)
        command = ("cluster", "grow", "--seed", seed, "--with", addresses)
        grown = fusee(*command)
        assert grown.exit_code == 0, grown.stderr
        assert [machines.hear(slot) for slot in new] == ["member"] * 2
        again = fusee(*command)
        assert again.exit_code == 0, again.stderr
        for said in (grown.stdout, again.stdout):  # Who leads by then is the machine's doing.
            assert said.startswith(
                f"grown: orders has {new[-1] + 1} replicas since epoch {epoch}; "
            )
    committed = load.end()
    look = until_state(fusee, seed, "healthy")
    assert look["quorum"]["members"] == 5

    for slot in (0, 1):
        machines.kill(slot)
    machines.have_committed("without two")
    for slot in (2, 3, 4):
        machines.kill(slot)
    there = [lines_in(machines.path / f"r{slot}") for slot in (2, 3, 4)]
    assert len(committed) > 10
    for line in committed:
        assert sum(line in log for log in there) >= 1


def test_a_growth_that_was_cut_off_is_finished_by_the_same_command(fusee, machines):
    seed, one, two = machines.addresses
    for slot in range(3):
        assert machines.start(slot) == "blank"
    assert fusee("cluster", "init", "--seed", seed).exit_code == 0
    assert machines.hear(0) == "member"
    machines.have_committed("alone", 0)
    command = ("cluster", "grow", "--seed", seed, "--with", one, "--with", two)

    cut_off = fusee(*command, "--timeout", "0.001")
    assert cut_off.exit_code == 6
    assert "r1 and r2 are not added yet" in cut_off.stderr
    assert [machines.hear(slot) for slot in (1, 2)] == ["member"] * 2  # They learn.
    look = fusee("cluster", "status", "--seed", f"{seed},{one},{two}")
    assert look.exit_code == 0
    assert f"To resume: fusee cluster grow --with {one},{two} --seed {seed}," in look.stdout
    machines.kill(0)
    machines.kill(2)
    assert fusee(*command, "--timeout", "0.1").exit_code == 7
    assert machines.start(0) == "member"
    machines.have_committed("still alone", 0)
    assert fusee(*command, "--timeout", "0.1").exit_code == 7
    assert machines.start(2) == "member"

    grown = fusee(*command)
    assert grown.exit_code == 0, grown.stderr
    machines.kill(0)
    machines.have_committed("without r0")
