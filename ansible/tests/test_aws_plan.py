"""What a second run of provision_aws launches, refuses and writes."""

from __future__ import annotations

import pytest
import yaml
from ansible_collections.fusee.cluster.plugins.plugin_utils.aws import aws_inventory, plan_hosts
from ansible_collections.fusee.cluster.plugins.plugin_utils.errors import Refused

LAUNCHED = {
    "instance_type": "i4i.large",
    "image_id": "ami-1",
    "subnet_id": "subnet-1",
    "vpc_id": "vpc-1",
    "key_name": "operator",
}
HOSTS = [f"orders-{number}" for number in range(1, 6)]


def instance(number, **changes):
    return {
        **LAUNCHED,
        "instance_id": f"i-{number}",
        "private_ip_address": f"10.0.4.{number}",
        "state": {"name": "running"},
        "tags": {"Name": f"orders-{number}"},
        **changes,
    }


THREE = [instance(number) for number in (1, 2, 3)]


def text_of(path, instances):
    options = {"cluster": "orders", "ssh_user": "admin", "strategy": "partition"}
    return aws_inventory(instances, path=str(path), public_ip=False, **options)


def plan(path, instances, **changes):
    wanted = LAUNCHED | {"hosts": HOSTS[:3], "new_hosts": [], "public_ip": False}
    return plan_hosts(wanted | changes, instances, path)


@pytest.fixture
def inventory(tmp_path):
    path = tmp_path / "hosts.yml"
    path.write_text(text_of(path, THREE))
    return path


@pytest.mark.parametrize(
    ("instances", "changes", "message"),
    [
        (THREE, {"instance_type": "i4i.xlarge"}, "orders-3 has i4i.large, but .* is i4i.xlarge"),
        (THREE, {"image_id": "ami-2"}, "fusee_aws_image_id is ami-2.*one host at a time"),
        (THREE, {"subnet_id": "subnet-2"}, "fusee_aws_subnet_id is subnet-2"),
        (THREE, {"key_name": "other"}, "fusee_aws_key_name is other"),
        (THREE, {"public_ip": True}, "has no public address"),
        (THREE, {"vpc_id": "vpc-2"}, "instances are in vpc-1"),
        (THREE, {"image_id": "ami-2", "new_hosts": ["orders-2"]}, "orders-2 still exists as i-2"),
        (THREE, {"new_hosts": ["b"]}, "names b, but the hosts are"),
        ([*THREE, instance(4)], {}, "fusee cluster shrink"),
        ([*THREE, instance(9, tags={"Name": "orders-1"})], {}, "i-1 and i-9 are both named"),
        ([*THREE[:2], instance(3, state={"name": "stopped"})], {}, "orders-3 is stopped"),
        (THREE[:2], {}, "fusee_aws_new_hosts=orders-3"),
        ([*THREE[:2], instance(3, private_ip_address="10.0.4.9")], {}, "orders-3 at 10.0.4.3"),
        ([], {}, "Check fusee_aws_region"),
        ([], {"hosts": ["shop-1", "shop-2", "shop-3"]}, "describes other hosts: orders-1"),
    ],
)
def test_a_run_that_would_change_duplicate_or_drop_a_host_is_refused(
    inventory, instances, changes, message
):
    with pytest.raises(Refused, match=message):
        plan(inventory, instances, **changes)


@pytest.mark.parametrize("text", ["[fusee]\na\n", "all: {hosts: {a: }}", "fusee: !vault x"])
def test_a_file_that_the_playbook_did_not_write_is_not_replaced(inventory, text):
    inventory.write_text(text)

    with pytest.raises(Refused, match="fusee_aws_inventory_file"):
        plan(inventory, [])


def test_only_hosts_that_do_not_exist_are_launched(inventory, tmp_path):
    assert plan(tmp_path / "absent.yml", THREE[:1]).missing == HOSTS[1:3]
    assert plan(inventory, THREE, hosts=HOSTS).missing == HOSTS[3:]
    assert plan(inventory, [*THREE, instance(1, vpc_id="vpc-2")]).missing == []
    assert plan(inventory, THREE[:2], image_id="ami-2", new_hosts=HOSTS[2:3]).missing == HOSTS[2:3]


def test_a_replacement_that_was_interrupted_after_its_launch_launches_nothing(inventory):
    new = instance(3, image_id="ami-2", private_ip_address="10.0.4.9")

    found = plan(inventory, [*THREE[:2], new], image_id="ami-2", new_hosts=["orders-3"])

    assert (found.missing, len(found.differences)) == ([], 2)


def test_the_inventory_keeps_what_the_operator_added(inventory):
    edited = inventory.read_text() + "      own: 1  # Mine.\nfusee_monitoring: {hosts: {m: {}}}\n"
    inventory.write_text(edited)
    expected = yaml.safe_load(edited)
    expected["fusee"]["hosts"]["orders-3"]["fusee_disk_instance_id"] = "i-9"

    assert text_of(inventory, THREE) == edited
    replaced = text_of(inventory, [*THREE[:2], instance(3, instance_id="i-9")])
    assert yaml.safe_load(replaced) == expected
