"""The stages of the demo. Each begins with what the one before has left, and returns a summary."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from cluster.kubernetes_lab.shop import Shop
from cluster.lab.shell import require, wait_until

Stage = Callable[[Shop], str]


def _under_load(stage: Stage, kind: str = "planned") -> Stage:
    def run(shop: Shop) -> str:
        shop.ask_customer(f"begin {kind}")
        summary = stage(shop)
        return f"{summary}; {shop.ask_customer('end')}"

    return run


def _healthy(shop: Shop) -> Any:
    status: dict[str, Any] = {}

    def is_healthy() -> bool:
        status.update(shop.status())
        return True

    wait_until(is_healthy, "the group is healthy", 300)
    return status


def _require_builds(shop: Shop, processes: Any, release: str, count: int) -> None:
    builds = [one["build"] for one in processes]
    wanted = shop.target.image(release).rpartition("/")[2]
    require(builds == [wanted] * count, f"the builds are {builds}, not {count} times {wanted}")


def _install(shop: Shop) -> str:
    shop.deploy("--wait")
    _require_builds(shop, _healthy(shop)["replicas"], "1", 3)
    shop.ask_customer("hold")
    return "three replicas with TLS, under restricted Pod Security"


def _upgrade(shop: Shop) -> str:
    shop.deploy(image=shop.target.image("2"))
    _require_builds(shop, _healthy(shop)["replicas"], "2", 3)
    return "all replicas run release 2"


def _bad_release(shop: Shop) -> str:
    before = shop.pods()
    shop.deploy_fails("has failed its deploy check", image=shop.target.image("bad"))
    shop.target.helm("rollback", "shop", "--timeout=12m")
    restarted = shop.restarted_since(before)
    require(len(restarted) == 1, f"the release or its rollback has restarted {restarted}")
    _require_builds(shop, _healthy(shop)["replicas"], "2", 3)
    return f"stopped at {restarted[0]}, and rolled back"


def _broken_release(shop: Shop) -> str:
    before = shop.pods()
    shop.deploy_fails("keeps exiting", image=shop.target.image("broken"))
    restarted = shop.restarted_since(before)
    require(len(restarted) == 1, f"the release has restarted {restarted}")
    shop.deploy(image=shop.target.image("1"))
    _require_builds(shop, _healthy(shop)["replicas"], "1", 3)
    return f"stopped at {restarted[0]}, and fixed by another release"


def _drain(shop: Shop) -> str:
    kubectl, before = shop.target.kubectl, shop.pods()
    primary = _healthy(shop)["primary"]["name"]
    node = kubectl("get", "pod", primary, "--output=jsonpath={.spec.nodeName}")
    selector = f"demo={shop.target.namespace}"
    if not shop.values["oneReplicaPerNode"]:  # The budget would keep the node's second replica.
        selector += f",statefulset.kubernetes.io/pod-name={primary}"
    try:
        kubectl("drain", node, f"--pod-selector={selector}", "--delete-emptydir-data")
    finally:
        kubectl("uncordon", node)
    require(shop.restarted_since(before) == [primary], "the drain has not evicted just the primary")
    _healthy(shop)
    return f"the primary has left {node}"


def _no_spare(shop: Shop) -> str:
    """The quota keeps a deleted pod from coming back: only replicas request that storage."""
    kubectl, before = shop.target.kubectl, shop.pods()
    kubectl("create", "quota", "full", "--hard=requests.ephemeral-storage=0")
    kubectl("wait", "--for=jsonpath={.status.hard}", "quota/full")
    kubectl("delete", "pod", "shop-2")
    changes = {"image": shop.target.image("2"), "controller": {"waitSeconds": 20}}
    shop.deploy_fails("is not restarted", **changes)
    require(shop.restarted_since(before) == ["shop-2"], "the upgrade has cost the quorum")
    shop.target.helm("rollback", "shop", "--no-hooks")
    kubectl("delete", "quota", "full")
    _require_builds(shop, _healthy(shop)["replicas"], "1", 3)
    return "an upgrade did not begin while a replica was down"


def _lose(shop: Shop, *replicas: str) -> None:
    shop.target.kubectl("delete", "pvc", "--wait=false", *(f"data-{name}" for name in replicas))
    shop.target.kubectl("delete", "pod", "--grace-period=1", *replicas)


def _lost_volume(shop: Shop) -> str:
    before = _healthy(shop)
    _lose(shop, primary := before["primary"]["name"])
    require(
        _healthy(shop)["cluster"]["epoch"] > before["cluster"]["epoch"], "no member was replaced"
    )
    return f"the controller has replaced the primary {primary}"


def _grow(shop: Shop) -> str:
    shop.deploy(replicas=5)
    _require_builds(shop, _healthy(shop)["replicas"], "1", 5)
    return "five members"


def _shrink(shop: Shop) -> str:
    shop.deploy(replicas=3)
    _require_builds(shop, _healthy(shop)["replicas"], "1", 3)
    claims = shop.target.kubectl("get", "pvc", "--output=name").split()
    require(len(claims) == 3, f"these claims are left: {claims}")
    return "three members and three claims"


def _reinstall(shop: Shop) -> str:
    shop.target.helm("uninstall", "shop", "--wait", "--cascade=foreground")
    shop.deploy("--wait", mode="server", server={"image": shop.target.image("1")})
    _require_builds(shop, _healthy(shop)["server"]["workers"], "1", 2)
    return "three servers on the same volumes, and two workers"


def _scale_workers(shop: Shop) -> str:
    def scale(count: int) -> None:
        def share_the_work() -> bool:
            workers = shop.status()["server"]["workers"]
            return len(workers) == count and all(one["leases"] for one in workers)

        shop.deploy(workers={"replicas": count})
        wait_until(share_the_work, f"{count} workers have shards")

    scale(4)
    scale(2)
    return "four workers, and then two"


def _bad_workers(shop: Shop) -> str:
    before = shop.pods() | shop.pods("worker")
    shop.deploy_fails("has failed its deploy check", image=shop.target.image("bad"))
    shop.target.helm("rollback", "shop", "--timeout=12m")
    require(shop.pods() | shop.pods("worker") == before, "the release has replaced a good pod")
    return "stopped at one new worker, and rolled back"


def _step_workers(shop: Shop) -> str:
    pools = {"payments": {"modules": ["shop.workflows"], "slots": 16}}
    shop.deploy("--wait", image=shop.target.image("pool"), pools=pools)
    _require_builds(shop, _healthy(shop)["server"]["workers"], "pool", 2)
    return "servers and workers restarted, and a pool takes the payments"


def _all_lost(shop: Shop) -> str:
    _lose(shop, *shop.pods())
    shop.target.helm("uninstall", "shop", "--wait", "--cascade=foreground")
    shop.deploy_fails("have empty volumes")
    return "even a new install creates no empty group"


STAGES: dict[str, Stage] = {
    "install": _install,
    "upgrade": _under_load(_upgrade),
    "bad-release": _under_load(_bad_release),
    "broken-release": _under_load(_broken_release),
    "drain": _under_load(_drain),
    "no-spare": _under_load(_no_spare),
    "lost-volume": _under_load(_lost_volume, "unplanned"),
    "grow": _under_load(_grow),
    "shrink": _under_load(_shrink),
    "reinstall": _reinstall,
    "scale-workers": _under_load(_scale_workers),
    "bad-workers": _under_load(_bad_workers),
    "step-workers": _under_load(_step_workers),
    "audit": lambda shop: shop.ask_customer("audit"),
    "all-lost": _all_lost,
}
