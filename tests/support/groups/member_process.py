"""One replica as a process: blank until it is founded, then a member on real files.

    python -m tests.support.groups.member_process DIR NAME PORT

It says `blank` or `member` when it listens. Each line on stdin is committed if this replica
leads; `committed` is said when it is, `no` when it does not lead, `unknown` when the lead was lost
meanwhile. It ends with stdin.
"""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

from fusee.base.addresses import split_address
from fusee.base.ids import ShardId
from fusee.engine.commit_log import PrimaryRole
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.host.environment import Environment
from fusee.io.host.wakeup import wake_loop
from fusee.io.wal.files import load_superblock
from fusee.log.segment import SegmentSizes
from fusee.log.superblock import Superblock
from fusee.node.admin.bootstrap import ReplicaIdentity, wait_for_init
from fusee.node.log_owner import ReplicaLogOwner
from fusee.node.node_thread import NodeThread
from fusee.node.replicated_commit_log import ReplicatedCommitLog
from fusee.wire.hello import local_identity
from tests.support.groups.timings import PATIENT

HOST = "127.0.0.1"
SMALL = SegmentSizes(first_bytes=1 << 20, next_bytes=1 << 20)


def say(word: str) -> None:
    print(word, flush=True)


async def main(path: Path, name: str, port: int) -> None:
    device = FileDevice(path, candidate_methods()[-1], 100_000)
    environment = Environment()
    loaded = load_superblock(device)
    if loaded is None or not loaded[0].superblock.is_of_group:
        me = ReplicaIdentity("orders", name, f"{HOST}:{port}", "1.0.3")
        superblock = await wait_for_init(
            device, me, environment, HOST, port, on_waiting=lambda: say("blank")
        )
    else:
        superblock = loaded[0].superblock
    await serve(device, superblock, port)


async def serve(device: FileDevice, superblock: Superblock, port: int) -> None:
    loop = asyncio.get_running_loop()
    me = local_identity(superblock, "orders", "1.0.3")
    around = Environment(timing=PATIENT)
    thread = NodeThread(
        me,
        lambda wake: ReplicaLogOwner(device, around, wake, lambda is_low: None, sizes=SMALL),
        around,
        wake_loop(loop),
    )
    await thread.open(HOST, port)
    thread.call({one.slot: split_address(one.address) for one in superblock.members})
    moved = asyncio.Event()
    commit_log = ReplicatedCommitLog(thread, thread.snapshot, Environment().clock)
    commit_log.listen(lambda _: moved.set(), moved.set, lambda _: moved.set())
    commit_log.follow(lambda _: moved.set(), lambda _: moved.set())
    thread.attach(commit_log.on_snapshot)
    say("member")
    while line := await loop.run_in_executor(None, sys.stdin.readline):
        if not isinstance(commit_log.role, PrimaryRole):
            say("no")
            continue
        role, ticket = commit_log.role, commit_log.append(ShardId(0), line.encode())
        commit_log.flush()
        while commit_log.role is role and commit_log.committed < ticket:
            moved.clear()
            await moved.wait()
        say("committed" if commit_log.role is role else "unknown")
    thread.close()


if __name__ == "__main__":
    Path(sys.argv[1]).mkdir(exist_ok=True)
    asyncio.run(main(Path(sys.argv[1]), sys.argv[2], int(sys.argv[3])))
