"""The ports of a local group stay reserved while its replicas are not listening."""

from __future__ import annotations

import socket
import sys

import pytest

from cluster.local.layout import plain_places

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux keeps ports so")


def addresses_of_a_group() -> set[tuple[str, int]]:
    return {one for place in plain_places("abc") for one in (place.group, place.listens, place.web)}


def test_two_groups_that_do_not_listen_yet_share_no_port():
    assert not addresses_of_a_group() & addresses_of_a_group()


def test_the_port_of_a_dead_replica_is_kept_from_others_and_free_for_its_next_life():
    (place,) = plain_places("a")
    socket.create_server(place.web).close()

    with socket.socket() as other, pytest.raises(OSError, match="in use"):
        other.bind(place.web)
    socket.create_server(place.web).close()
