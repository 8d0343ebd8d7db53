"""An engine whose names, IDs, errors and reasons are as long as those of real applications."""

from __future__ import annotations

from contextlib import AsyncExitStack, asynccontextmanager, contextmanager, suppress
from urllib.parse import quote

import fusee
from cluster.local.ports import free_ports
from fusee import Context, Engine, Retry, SearchKey, Signal, WebConfig, workflow
from fusee.runtime.config import EngineConfig, WorkerConfig
from fusee.server import Server
from tests.support.waiting import until, wait_until

WORKFLOW = "billing.subscriptions.renew_enterprise_subscription"
SCHEDULE = "monthly-enterprise-subscription-renewals-europe-west"
OPERATOR = "annabelle.richardson-okonkwo@payments.platform.example.com"
REASON = "INC-20417: the provider rejects every charge since its maintenance window. " * 2
ERROR = (
    "HTTPSConnectionPool(host='api.payments.example.com', port=443): Max retries exceeded with url:"
    " /v1/customers/cus_NffrFeUfNV2Hib/payment_intents?expand[]=latest_charge.balance_transaction"
)
confirmed = Signal[bool]("payment_method_confirmed_by_customer_in_portal")
account = SearchKey[str]("BillingAccountReference")
gateway = fusee.Limit("payment-provider-requests-per-merchant-account", 8)
renewals = fusee.Queue("enterprise-subscription-renewals-high-priority", concurrency=20)
answer = fusee.Stream[str]("assistant-explanation-of-the-renewal-for-the-account-manager")
progress = fusee.Stream[dict[str, str]]("billing.subscriptions.invoice_line_progress_events")
audits = [fusee.Stream[str](f"compliance_audit_events_of_billing_region_{n}") for n in range(4)]
BUILD = "4f1c09a27be3d5e6f708192a3b4c5d6e7f809102"
POD = "billing-subscriptions-worker-europe-west4-7d9f8c6b54"


def id_of(kind: str) -> str:
    return f"tenant-acme-international/renewal-{kind}-3f2b8c1e-9d4a-4e7b-a6c5-0f1e2d3c4b5a"


class PaymentProviderTemporarilyUnavailableError(Exception):
    """An error with a long name."""


@fusee.step(limit=gateway, retry=Retry(None, initial="1h", max="1h"))
async def charge_stored_payment_method_with_provider(kind: str) -> str:
    if kind == "retrying":
        raise PaymentProviderTemporarilyUnavailableError(ERROR)
    return ERROR


@workflow(name=WORKFLOW, version="2026-11-30.2")
async def renew(ctx: Context, kind_of_subscription_renewal: str) -> None:
    kind = kind_of_subscription_renewal
    ctx.set_search(account.set(id_of(kind)))
    ctx.set_status_text(REASON)
    await ctx.step(charge_stored_payment_method_with_provider, kind)
    if kind == "failed":
        raise PaymentProviderTemporarilyUnavailableError(ERROR)
    if kind == "waiting":
        with suppress(fusee.WorkflowFailed):
            await ctx.child(renew, f"{ctx.info.id}-invoice-line-0001", "failed")
        await ctx.wait_for(confirmed)


@fusee.step(retry=Retry(2, initial=0.001))
async def ask_model_for_explanation() -> None:
    await answer.write(f"## Why the renewal failed\n\n{REASON * 3}\n\n    {ERROR}\n\n" * 40)
    if fusee.current_step().attempt == 1:
        raise ConnectionError(ERROR)


@workflow(name=f"{WORKFLOW}.explain_to_account_manager", version="2026-11-30.2")
async def explain(ctx: Context) -> None:
    await ctx.step(ask_model_for_explanation)
    for line in range(8):
        await progress.write({"invoice_line": id_of(str(line)), "error": ERROR})
    for audit in audits:
        await audit.write(f"{OPERATOR} {BUILD * 3}")


def _run(kind: str, **more: str) -> str:
    return "&".join([f"id={quote(id_of(kind))}", *(f"{key}={text}" for key, text in more.items())])


PAGES = {
    "overview": "overview",
    "runs": "",
    **{kind: f"run?{_run(kind)}" for kind in ("waiting", "retrying", "failed", "streams")},
    "reset": f"action?{_run('waiting', do='reset', to='1')}",
    "signal": f"action?{_run('waiting', do='signal')}",
    "bulk": "bulk?do=terminate&query=" + quote(f"workflow = '{WORKFLOW}'"),
    "start": f"start?workflow={WORKFLOW}",
    "schedules": "schedules",
    "schedule": f"schedule?name={SCHEDULE}",
    "backfill": f"schedule-action?name={SCHEDULE}&do=backfill",
    "queues": "queues",
    "queue": f"queue?name={renewals.name}",
    "limits": "limits",
    "limit": f"limit?name={gateway.name}",
    "cluster": "cluster",
    "bad-query": "?q=" + quote(f"workflow = '{WORKFLOW}' AND status = 'done'"),
    "not-found": f"run?{_run('nothing')}",
}


@contextmanager
def served(directory):
    """Yield the port of the web UI."""
    (port,) = free_ports(1)
    settings = {"ui": f"127.0.0.1:{port}", "web": WebConfig(actions=True), "drain": 0}
    with Engine.open(directory, workflows=[renew, explain], build=BUILD, **settings) as engine:
        sync = engine.sync
        queued = sync.options(queue=renewals)
        runs = {kind: queued.start(renew, id_of(kind), kind) for kind in ("waiting", "retrying")}
        sync.run(explain, id_of("streams"))
        sync.start(renew, id_of("failed"), "failed")
        wait_until(lambda: sync.count("status = 'failed' OR state = 'retrying'").total == 3)
        wait_until(lambda: [one.kind for one in runs["waiting"].describe().pending] == ["wait"])
        sync.schedules.put(SCHEDULE, fusee.Cron("30 2 29 2 *", "America/Los_Angeles"), renew, "")
        sync.get(renew, sync.schedules.trigger(SCHEDULE)).result()
        with fusee.acting_as(OPERATOR, reason=REASON):
            runs["waiting"].signal("payment_method_updated_by_support_agent_in_console", True)
            runs["waiting"].pause()
            sync.limits.set(gateway.name, 4)
            sync.queues.set(renewals.name, concurrency=5, concurrency_per_key=2)
            sync.schedules.pause(SCHEDULE)
        yield port


@asynccontextmanager
async def served_with_workers(directory):
    """Yield the port of the web UI of a server that has two workers."""
    port, listen = free_ports(2)
    config, address = EngineConfig(ui=f"127.0.0.1:{port}"), f"127.0.0.1:{listen}"
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        await enter(Server.open(directory, config=config, listen=address, lease=600))
        for suffix in ("x2k9q", "m7w4z"):
            config = EngineConfig(build=BUILD, worker=WorkerConfig(name=f"{POD}-{suffix}:1"))
            worker = Engine.open(f"fusee://{address}", workflows=[renew, explain], config=config)
            await enter(worker)
            await until(lambda worker=worker: len(worker.runtime.core.shards))
        yield port
