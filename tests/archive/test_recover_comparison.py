"""A recovery does not depend on an object store that has stopped answering."""

from __future__ import annotations

import socket

from fusee import BackupConfig
from fusee.cli.cluster.recover_backup import compare_with_backup
from fusee.io.wal.read_only import read_replica_log
from tests.support.groups.members import MemberLog, member_device


def test_an_object_store_that_does_not_answer_is_given_up(tmp_path):
    log = read_replica_log(MemberLog(member_device()).device)
    keys = tmp_path / "keys.toml"
    keys.write_text('access_key_id = "dummy"\nsecret_access_key = "dummy"\n')
    with socket.create_server(("127.0.0.1", 0)) as silent:
        endpoint = f"http://127.0.0.1:{silent.getsockname()[1]}"
        config = BackupConfig(
            url="s3://bucket/group", endpoint=endpoint, region="none", credentials_file=keys
        )

        found = compare_with_backup(config, log, 0, wait_s=0.2)

    assert "has not answered within 0.2 s" in found.text
    assert found.document()["is_newer"] is None
