"""The handlers of requests, by subject. Each takes the `LocalDispatcher` and one request."""

from collections.abc import Coroutine
from typing import Any

from fusee.api import requests
from fusee.base.errors import ConfigError
from fusee.client.handlers import admin, control, messages, reads, steps
lazy from fusee.client.local import HandlerTable, LocalDispatcher
lazy from fusee.client.streams import read_items
lazy from fusee.engine.reports.page_types import ItemPage


def _read_items(
    local: LocalDispatcher, request: requests.ReadItemsRequest
) -> Coroutine[Any, Any, ItemPage]:
    return read_items(local, request)


async def _has_no_fleets(local: LocalDispatcher, request: requests.Request[Any]) -> None:
    raise ConfigError("only a server has fleets, and this engine runs all of its workflows itself")


async def _needs_server(local: LocalDispatcher, request: requests.Request[Any]) -> None:
    raise ConfigError("only a server stores calls; open this directory with `fusee server`")


HANDLERS: HandlerTable = {
    requests.StartRequest: messages.start_run,
    requests.SignalRequest: messages.signal,
    requests.UpdateRequest: messages.update,
    requests.UpdateResultRequest: messages.update_result,
    requests.QueryRequest: messages.query,
    requests.ControlRequest: control.control_run,
    requests.DeleteRequest: control.delete_run,
    requests.DismissRequest: control.dismiss_run,
    requests.ResetRequest: control.reset_run,
    requests.ForkRequest: control.fork_run,
    requests.StoredTurnsRequest: control.stored_turns,
    requests.RetryRequest: control.retry_run,
    requests.NewestRequest: reads.newest,
    requests.ShowRequest: reads.show,
    requests.JournalPageRequest: reads.journal_page,
    requests.ListRunsRequest: reads.list_runs,
    requests.CountRunsRequest: reads.count_runs,
    requests.StatusCountsRequest: reads.status_counts,
    requests.OverviewRequest: reads.overview,
    requests.ResultRequest: reads.result,
    requests.CompleteRequest: steps.finish_completion,
    requests.CheckTokenRequest: steps.check_token,
    requests.HeartbeatRequest: steps.heartbeat,
    requests.OffersRequest: steps.call_broker,
    requests.OfferEventsRequest: steps.call_broker,
    requests.PollStepsRequest: steps.call_broker,
    requests.NamespaceRequest: steps.get_namespace,
    requests.KeysInUseRequest: steps.keys_in_use,
    requests.DeletedEndRequest: steps.deleted_end,
    requests.OutcomesRequest: steps.accept_outcomes,
    requests.ListLimitsRequest: admin.list_limits,
    requests.ChangeLimitRequest: admin.override_limit,
    requests.ListQueuesRequest: admin.list_queues,
    requests.ChangeQueueRequest: admin.control_queue,
    requests.AppendAuditRequest: admin.append_audit,
    requests.ReadAuditRequest: admin.read_audit,
    requests.CorrectClockRequest: admin.correct_time,
    requests.BackupRequest: admin.backup,
    requests.EndRestorePauseRequest: admin.end_restore_pause,
    requests.ReadItemsRequest: _read_items,
    requests.StoreCallRequest: _needs_server,
    requests.ListStoredCallsRequest: _needs_server,
    requests.ChangeStoredCallRequest: _needs_server,
    requests.ListFleetsRequest: _has_no_fleets,
    requests.ChangeFleetRequest: _has_no_fleets,
}
