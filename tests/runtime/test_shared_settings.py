"""Every setting is either compared between replicas, or has a reason why it is not."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path

import msgspec
import pytest

from fusee import BackupConfig, EngineConfig
from fusee.base.replica_settings import ReplicaSettings, differing_keys
from fusee.io.encryption.keys import cipher_of
from fusee.runtime.config import SETTINGS
from fusee.runtime.shared_settings import (
    COMPARED,
    COMPARED_BY_KEY_IDS,
    COMPARED_BY_SERVERS,
    NOT_COMPARED,
    settings_of,
    settings_of_server,
)
from fusee.sdk.registry import Registry

MANUAL = Path(__file__).parents[2] / "docs/monitoring.md"
OTHER_VALUES = {
    "public_url": "https://shop.example.com",
    "check_inputs": False,
    "backup.url": "s3://other/prefix",
    "backup.endpoint": "http://127.0.0.1:9",
}


def announced(**values) -> ReplicaSettings:
    backup = {key.removeprefix("backup."): one for key, one in values.items() if "." in key}
    own = {key: one for key, one in values.items() if "." not in key}
    config = EngineConfig(backup=BackupConfig(**{"url": "s3://bucket/prefix", **backup}), **own)
    return settings_of(config, Registry(()), None)


def test_each_setting_is_decided_exactly_once():
    free = [key for keys in NOT_COMPARED.values() for key in keys.split()]
    compared = [*COMPARED, *COMPARED_BY_SERVERS, *COMPARED_BY_KEY_IDS]

    assert sorted([*compared, *free]) == sorted(SETTINGS), (
        "decide in fusee/runtime/shared_settings.py whether replicas must agree on the setting"
    )


@pytest.mark.parametrize("key", COMPARED)
@pytest.mark.manual
def test_a_difference_in_a_compared_setting_is_found_and_the_manual_lists_it(key):
    other = announced(**{key: OTHER_VALUES.get(key, 77)})

    assert differing_keys([announced(), other, announced()]) == (key,)
    assert f"`{key}`" in MANUAL.read_text().partition("### Settings that must agree")[2]


@pytest.mark.parametrize(
    ("key", "values"),
    [
        ("backup.retention", ["7d", 604_800, timedelta(days=7)]),
        ("backup.url", ["/mnt/backup", "file:///mnt/backup/", Path("/mnt/backup")]),
        ("backup.url", ["s3://bucket/prefix", "s3://bucket/prefix/"]),
        ("public_url", ["https://a.example.com", "https://b.example.com"]),
    ],
)
def test_other_ways_to_write_a_value_are_no_difference(key, values):
    assert differing_keys([announced(**{key: value}) for value in values]) == ()


def test_a_missing_backup_is_one_difference():
    without = settings_of(EngineConfig(), Registry(()), None)

    assert differing_keys([announced(), without]) == ("backup.url",)


def test_servers_ignore_the_settings_of_workers_and_differ_from_an_engine():
    servers = [settings_of_server(EngineConfig(child_depth=depth)) for depth in (1, 2)]

    assert differing_keys(servers) == ()
    assert differing_keys([servers[0], announced()]) == ("backup.url", "mode")


def test_no_secret_is_announced():
    pytest.importorskip("cryptography")
    key = b"a secret key of thirty-two bytes"
    config = EngineConfig(
        public_url="https://user:secret@shop.example.com",
        backup=BackupConfig(url="s3://bucket", credentials_file="/etc/secret.toml"),
    )

    said = settings_of(config, Registry(()), cipher_of([key]))

    assert len(said.key_ids) == 1
    assert not any(one in msgspec.msgpack.encode(said) for one in (b"secret", key.hex().encode()))
