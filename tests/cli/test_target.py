"""`Target.call`: the same requests reach an engine of any release, or a closed directory."""

from __future__ import annotations

from fusee.api import requests
from fusee.cli.target.caller import Target
from fusee.offline.directory import read_superblock

TIMEOUT_S = 300


def test_a_closed_directory_is_only_read_until_a_request_needs_an_engine(shop_dir):
    target, boots = Target(shop_dir, TIMEOUT_S), read_superblock(shop_dir).boot_count

    before = target.call(requests.CountRunsRequest("")).total
    info, journal = target.call(requests.ShowRequest("order-2", None, with_journal=True))
    boots_after_reads = read_superblock(shop_dir).boot_count
    target.call(requests.DeleteRequest("order-2", None))
    after = target.call(requests.CountRunsRequest("")).total

    assert (before, after, target.source) == (3, 2, "files")
    assert (info.status, journal[0].name) == ("completed", "price")
    assert boots_after_reads == boots
