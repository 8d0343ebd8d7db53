"""Durable agents with Pydantic AI (docs/reference/pydantic-ai.md)."""

from fusee.integrations.frameworks import check_private_names, check_version

check_version("pydantic-ai")
check_private_names(
    "pydantic-ai",
    "pydantic_ai:Agent._concurrency_limiter",
    "pydantic_ai:Agent._max_tool_concurrency",
    "pydantic_ai:ConcurrencyLimiter._max_queued",
    "pydantic_ai._enqueue:_UNIT_BODIES_RUN_HERE",
    "pydantic_ai._event_registry:event_registry_version",
    "pydantic_ai._utils:_disable_threads",
    "pydantic_ai._utils:_now_utc_clock",
    "pydantic_ai.capabilities:HandleDeferredToolCalls._ask_with_token",
    "pydantic_ai.capabilities:Hooks._registry",
    "pydantic_ai.durable_exec:BaseDurabilityCapability._model_stream_event_handler",
    "pydantic_ai.durable_exec:BaseDurabilityCapability._records_wrapper_toolset_leaves",
    "pydantic_ai.durable_exec:DurabilityEngineSpec._records_unit_failures",
    "pydantic_ai.durable_exec._toolset:guard_run_context",
    "pydantic_ai.durable_exec._toolset:run_args_validator",
    "pydantic_ai.external_events:_OperationAsk.inline",
    "pydantic_ai.external_events:_wait_for_external_event",
    "pydantic_ai.models:Model._refresh_http_client",
    "pydantic_ai.models.fallback:FallbackModel._predicates",
)

from fusee.integrations.pydantic_ai.capability import FuseeDurability  # noqa: E402

__all__ = ["FuseeDurability"]
