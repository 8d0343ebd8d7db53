"""provision_aws against moto on loopback, with a stand-in for its missing placement groups."""

from __future__ import annotations

import io
import json
import threading
from pathlib import Path
from urllib.parse import parse_qsl

import boto3
import pytest
import yaml
from ansible_collections.fusee.cluster.plugins.plugin_utils.inventory import members_of
from werkzeug.serving import make_server

REGION = "us-east-1"


class PlacementGroups:
    """WSGI middleware that records every request and answers those about placement groups."""

    def __init__(self, moto):
        self.requests = []
        self._moto = moto

    def sent(self, action):
        return [request for request in self.requests if request["Action"] == action]

    def changes_since(self, count):
        actions = [request["Action"] for request in self.requests[count:]]
        return [action for action in actions if not action.startswith(("Describe", "Get"))]

    def __call__(self, environ, start_response):
        body = environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0))
        request = dict(parse_qsl(body.decode()))
        self.requests.append(request)
        action = request["Action"]
        if action == "CreatePlacementGroup":
            answer = f"<placementGroup>{self._describe(request)}</placementGroup>"
        elif action == "DescribePlacementGroups":
            groups = self.sent("CreatePlacementGroup")
            items = "".join(f"<item>{self._describe(group)}</item>" for group in groups)
            answer = f"<placementGroupSet>{items}</placementGroupSet>"
        else:
            return self._moto(environ | {"wsgi.input": io.BytesIO(body)}, start_response)
        start_response("200 OK", [("Content-Type", "text/xml")])
        return [f"<{action}Response>{answer}</{action}Response>".encode()]

    @staticmethod
    def _describe(group):
        return (
            f"<groupName>{group['GroupName']}</groupName><groupId>pg-1</groupId>"
            f"<state>available</state><strategy>{group['Strategy']}</strategy>"
        )


@pytest.fixture(scope="module")
def monkeypatch():
    with pytest.MonkeyPatch.context() as patch:
        yield patch


@pytest.fixture(scope="module")
def cloud(monkeypatch, tmp_path_factory):
    """Return the stand-in, a client, and the variables that aim the playbook at them."""
    tmp_path = tmp_path_factory.mktemp("cloud")
    images = tmp_path / "images.json"
    image = dict.fromkeys(("name", "description", "architecture", "hypervisor", "sriov"), "test")
    image |= {"ami_id": "ami-12345678", "state": "available", "public": True, "platform": None}
    image |= {"owner_id": "1", "image_type": "machine", "virtualization_type": "hvm"}
    image |= {"root_device_name": "/dev/xvda"}
    images.write_text(json.dumps([image, image | {"ami_id": "ami-87654321"}]))
    for name, value in {
        "AWS_ACCESS_KEY_ID": "testkey",
        "AWS_SECRET_ACCESS_KEY": "testsecret",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_CONFIG_FILE": "/dev/null",
        "AWS_SHARED_CREDENTIALS_FILE": "/dev/null",
        "MOTO_AMIS_PATH": str(images),
        "no_proxy": "127.0.0.1",
    }.items():
        monkeypatch.setenv(name, value)
    from moto.moto_server.werkzeug_app import DomainDispatcherApplication, create_backend_app

    stand_in = PlacementGroups(DomainDispatcherApplication(create_backend_app))
    server = make_server("127.0.0.1", 0, stand_in)
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    try:
        endpoint = f"http://127.0.0.1:{server.port}"
        monkeypatch.setenv("AWS_ENDPOINT_URL", endpoint)
        ec2 = boto3.client("ec2", region_name=REGION, endpoint_url=endpoint)
        vpc = ec2.create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]
        subnet = ec2.create_subnet(VpcId=vpc, CidrBlock="10.0.4.0/24")["Subnet"]["SubnetId"]
        ec2.create_key_pair(KeyName="operator")
        variables = {
            "fusee_cluster_name": "orders",
            "fusee_aws_endpoint_url": endpoint,
            "fusee_aws_region": REGION,
            "fusee_aws_subnet_id": subnet,
            "fusee_aws_image_id": "ami-12345678",
            "fusee_aws_key_name": "operator",
            "fusee_aws_ssh_cidrs": ["192.0.2.0/24"],
            "fusee_aws_app_cidrs": ["10.0.0.0/16"],
            "fusee_aws_step_worker_cidrs": ["10.0.9.0/24"],
            "fusee_aws_inventory_file": str(tmp_path / "hosts.yml"),
        }
        yield stand_in, ec2, variables
    finally:
        server.shutdown()
        thread.join()


def rules_of(ec2):
    """Return each port of the security group with each source that it admits."""
    by_name = [{"Name": "group-name", "Values": ["fusee-orders"]}]
    (firewall,) = ec2.describe_security_groups(Filters=by_name)["SecurityGroups"]
    names = {firewall["GroupId"]: "itself"}
    return {
        (rule["FromPort"], source.get("CidrIp") or names[source["GroupId"]])
        for rule in firewall["IpPermissions"]
        for source in rule["IpRanges"] + rule["UserIdGroupPairs"]
    }


def test_each_instance_gets_its_own_partition_and_a_second_run_changes_nothing(play, cloud):
    stand_in, ec2, variables = cloud

    assert play("provision_aws", **variables)[0] == 0

    (group,) = stand_in.sent("CreatePlacementGroup")
    assert (group["GroupName"], group["Strategy"]) == ("fusee-orders", "partition")
    assert [
        (one["Placement.GroupName"], one["Placement.PartitionNumber"], one["InstanceType"])
        for one in stand_in.sent("RunInstances")
    ] == [("fusee-orders", number, "i4i.large") for number in "123"]
    assert rules_of(ec2) == {
        (22, "192.0.2.0/24"),
        (7001, "itself"),
        (7003, "itself"),
        (7003, "10.0.0.0/16"),
        (7118, "10.0.9.0/24"),
        (8000, "10.0.0.0/16"),
    }
    written = Path(variables["fusee_aws_inventory_file"]).read_text()
    hosts = yaml.safe_load(written)["fusee"]["hosts"]
    members = members_of(hosts, "orders", 7001, 7003)
    assert [one["failure_domain"] for one in members] == [f"partition-{n}" for n in "123"]
    assert all(one["address"].startswith("10.0.4.") for one in members)

    code, output = play("provision_aws", **variables)

    assert (code, "changed=0" in output) == (0, True)
    assert len(stand_in.sent("RunInstances")) == 3


def test_other_variables_change_no_host_until_the_operator_replaces_one(play, cloud):
    stand_in, ec2, variables = cloud
    path = Path(variables["fusee_aws_inventory_file"])
    if not path.exists():  # The test above has not run.
        assert play("provision_aws", **variables)[0] == 0
    written, before = path.read_text(), len(stand_in.requests)
    old = yaml.safe_load(written)["fusee"]["hosts"]
    changed = variables | {
        "fusee_aws_instance_type": "i4i.xlarge",
        "fusee_aws_image_id": "ami-87654321",
        "fusee_aws_ssh_cidrs": ["198.51.100.0/24"],
        "fusee_peer_port": 7005,
    }

    code, output = play("provision_aws", **changed)

    assert (code, stand_in.changes_since(before), path.read_text()) == (2, [], written)
    assert "orders-1 has i4i.large, but fusee_aws_instance_type is i4i.xlarge" in output

    ec2.terminate_instances(InstanceIds=[old["orders-2"]["fusee_disk_instance_id"]])
    before = len(stand_in.requests)
    code, output = play("provision_aws", "-e", "fusee_aws_new_hosts=orders-2", **changed)

    assert code == 0
    assert stand_in.changes_since(before).count("RunInstances") == 1
    launch = stand_in.sent("RunInstances")[-1]
    assert (launch["InstanceType"], launch["Placement.PartitionNumber"]) == ("i4i.xlarge", "2")
    new = yaml.safe_load(path.read_text())["fusee"]["hosts"]
    assert [host for host in new if new[host] != old[host]] == ["orders-2"]
    named = {value for request in stand_in.requests[before:] for value in request.values()}
    assert not named & {one["fusee_disk_instance_id"] for one in old.values()}
    assert ("orders-3 has i4i.large" in output, "orders-2 has" in output) == (True, False)
    assert [source for port, source in rules_of(ec2) if port == 22] == ["198.51.100.0/24"]
    assert {(7001, "itself"), (7005, "itself")} <= rules_of(ec2)


@pytest.mark.parametrize(
    ("mistake", "message"),
    [
        ({"fusee_aws_replicas": 4}, "must be one of: 3, 5, got: 4"),
        ({"fusee_aws_instance_type": "t3.large"}, "t3.large has no instance store"),
    ],
)
def test_a_mistake_creates_nothing(play, cloud, mistake, message):
    stand_in, _, variables = cloud
    before = len(stand_in.requests)

    code, output = play("provision_aws", **variables | mistake)

    assert (code, message in output) == (2, True)
    assert len(stand_in.requests) == before
