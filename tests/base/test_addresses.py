"""Addresses as people write them."""

import pytest

from fusee import Cluster
from fusee.base.addresses import split_address


@pytest.mark.parametrize(
    ("text", "address"),
    [
        (" a:1 ", ("a", 1)),
        ("fusee://a:1", ("a", 1)),
        ("FUSEE://a/", ("a", 7001)),
        ("tcp://[::1]:2", ("::1", 2)),
        ("::1", ("::1", 7001)),
    ],
)
def test_an_address_may_have_spaces_around_it_and_a_scheme(text, address):
    assert split_address(text) == address


@pytest.mark.parametrize(
    "text",
    ["http://a:1", "fusee://", "fusee://a:1/orders", "fusee://me@a:1", "fusee://7001", "a:1,b:2"],
)
def test_what_is_not_one_address_is_refused_with_the_right_form(text):
    with pytest.raises(ValueError, match="write HOST:"):
        split_address(text)


def test_a_cluster_keeps_its_addresses_in_the_plain_form():
    assert Cluster("a", {"a": " fusee://127.0.0.1:7001/"}).replicas == {"a": "127.0.0.1:7001"}
