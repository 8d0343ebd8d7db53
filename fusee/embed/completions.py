"""The calls that present a completion token. `EngineCalls` inherits them."""

from fusee.api.completion_values import encode_error, encode_value
from fusee.api.requests import Caller, CompleteRequest, HeartbeatRequest
from fusee.base.run_rules import call_at_level
from fusee.record.completion_token import parse_token
from fusee.sdk.current import encode_details


class CompletionCalls:
    """Completes operations by their tokens. A subclass supplies `_client`."""

    async def complete(self, token: str, value: object = None) -> None:
        """Give a value to a `ctx.await_completion`, and return once that is durable.

        The call is safe to retry: repeating it with the same value succeeds and changes nothing.

        Args:
            token: The `token` of the `Completion` that the start function received.
            value: An instance of the declared type, or its form in JSON, such as a dict.

        Raises:
            CompletionNotFound: The token is malformed or wrong, or its run was deleted.
            CompletionClosed: The operation has another outcome, or its run has ended.
            DecodeError: The value does not have the declared type. The token stays valid.
            EncodeError: The value cannot be stored.
            RunHeld: The run is held, so its code cannot check the value. The token stays valid.
        """
        client, parsed = self._client(), parse_token(token)
        payload = call_at_level(client.format_level, encode_value, value)
        await client.call(CompleteRequest(parsed, payload))

    async def fail(self, token: str, error: Exception | str) -> None:
        """Make a `ctx.await_completion` raise an exception, and return once that is durable.

        The call is safe to retry with the same class and message.

        Args:
            token: The `token` of the `Completion` that the start function received.
            error: The exception to raise in the workflow, or the message of a `CompletionFailed`.

        Raises:
            CompletionNotFound: The token is malformed or wrong, or its run was deleted.
            CompletionClosed: The operation has another outcome, or its run has ended.
        """
        await self._client().call(CompleteRequest(parse_token(token), encode_error(error), True))

    async def heartbeat(self, token: str, details: object = None) -> None:
        """Report that the holder of a token is still working on it.

        Args:
            token: The `token` of the `Completion` that the start function received.
            details: The progress, for `describe()`. None keeps the earlier details.

        Raises:
            CompletionNotFound: The token is malformed or wrong, or its run was deleted.
            CompletionClosed: The operation has an outcome or its run has ended, so stop the work.
            PayloadTooLarge: The details have more than 16 KiB.
        """
        await self._client().call(HeartbeatRequest(parse_token(token), encode_details(details)))

    def _client(self) -> Caller:
        """Return the transport that executes this engine's requests."""
        raise NotImplementedError
