"""A step worker's requests to the HTTP API, over connections that stay open."""

import asyncio
import ssl
from collections.abc import Sequence
from http.client import HTTP_PORT, HTTPS_PORT, HTTPException
from typing import Any, NamedTuple
from urllib.parse import quote, urlsplit
lazy from pathlib import Path

import msgspec
from msgspec import Raw

from fusee.api.step_documents import ABSENT
from fusee.base.errors import ConfigError, EncodeError
from fusee.base.language import worded
from fusee.base.logging import logger
from fusee.io.host.user_token import read_token
from fusee.io.net.local_users import is_own_listener
from fusee.step_worker.connection import Connection
from fusee.wire.calls import FinishStatus

LOGGER = logger("fusee.work")
PAUSE_S_MIN, PAUSE_S_MAX = 0.05, 1.0
TIMEOUT_S_MIN, FIRST_TIMEOUT_S = 2.0, 60.0
BYTES_PER_S_MIN = 8_000
"""A request that keeps timing out gets more time, until a link of this speed could carry it."""
_PREFIX = "/api/v1"
_BAD_BODY = (400, 413, 422)
_TRANSIENT = (408, 409, 429)
_DENIED = (401, 403)
_NOT_FUSEE = "this is not the HTTP API of Fusee; is the setting api on?"


class GivenAttempt(msgspec.Struct):
    """An attempt in an answer."""

    token: str
    call: Raw = ABSENT
    encrypted: bytes = b""


class Answer(msgspec.Struct):
    """The answer to a poll, a heartbeat or a finish."""

    attempts: list[GivenAttempt]
    stop: list[str]
    lease: float
    status: FinishStatus = "refused"
    ended: list[str] = []
    harmless: list[str] = []
    decided: list[str] | None = None


class _Address(NamedTuple):
    url: str
    host: str
    port: int | None
    is_tls: bool
    path: str
    authority: str


_read_answer = msgspec.json.Decoder(Answer).decode


class StepApi:
    """The HTTP API as one step worker reaches it. Use it on one loop.

    Raises:
        ConfigError: A URL is not that of an HTTP server, or the token has several lines.
    """

    def __init__(
        self, urls: Sequence[str], token: str = "", tls: ssl.SSLContext | None = None
    ) -> None:
        self.addresses = [_address_of(url) for url in urls]
        self.tls = tls
        if "\r" in token or "\n" in token:
            raise ConfigError(_no_token())
        self.headers = "Accept-Encoding: identity\r\nContent-Type: application/json\r\n"
        self.has_token = bool(token)
        if token:
            self.headers += f"Authorization: Bearer {token}\r\n"
        self.current = 0
        """The index of the address that has answered last."""
        self.timeout_s = FIRST_TIMEOUT_S
        self.has_answered = False
        self.trouble = ""
        """Why the last request has failed; empty if it has not."""
        self._idle: list[Connection] = []

    async def post(self, route: str, body: dict[str, Any]) -> Answer:
        """Repeat a request until it is answered. Try the addresses in turn.

        Raises:
            EncodeError: The API does not take this body.
            ConfigError: The API does not take this step worker.
        """
        data, pause_s, upload_s = msgspec.json.encode(body), PAUSE_S_MIN, 0.0
        while True:
            connection = self._idle.pop() if self._idle else None
            was_open, index = connection is not None, self.current
            try:
                connection = connection or await self._connect(index)
                index = connection.index
                return await self._post_once(connection, route, data, self.timeout_s + upload_s)
            except (OSError, HTTPException) as error:
                if connection is not None:
                    connection.close()
                if isinstance(error, TimeoutError):
                    upload_s = min(2 * (upload_s + self.timeout_s), len(data) / BYTES_PER_S_MIN)
                if was_open and isinstance(error, ConnectionError):
                    continue  # A server closes idle connections.
                if not self.trouble:
                    text = "%s does not answer (%s); trying again"
                    LOGGER.diagnose("engine-unreachable", text, self.addresses[index].url, error)
                self.trouble = str(error) or repr(error)
                self.current = (index + 1) % len(self.addresses)
                self.close()  # The idle connections may lead to the same address.
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, PAUSE_S_MAX)

    def close(self) -> None:
        """Close the idle connections. The cancellation of a request closes its own."""
        while self._idle:
            self._idle.pop().close()

    async def _connect(self, index: int) -> Connection:
        _, host, port, is_tls, *_ = self.addresses[index]
        async with asyncio.timeout(min(self.timeout_s, 2 * TIMEOUT_S_MIN)):
            transport, connection = await asyncio.get_running_loop().create_connection(
                lambda: Connection(index, self.headers),
                host,
                port or (HTTPS_PORT if is_tls else HTTP_PORT),
                ssl=(self.tls or True) if is_tls else None,
            )
        # The user's token opens all of that user's engines, so no other user's port may get it.
        connected = transport.get_extra_info("socket")
        if not self.has_token and (token := read_token()) and is_own_listener(connected):
            connection.headers += f"Authorization: Bearer {token}\r\n"
        return connection

    async def _post_once(
        self, connection: Connection, route: str, data: bytes, timeout_s: float
    ) -> Answer:
        address = self.addresses[connection.index]
        head = (
            f"POST {address.path}{_PREFIX}/steps/{route} HTTP/1.1\r\nHost: {address.authority}\r\n"
            f"{connection.headers}Content-Length: {len(data)}\r\n\r\n"
        )
        # Two writes would wake the server twice.
        status, text = await connection.exchange(head.encode() + data, timeout_s)
        if connection.is_open:
            self._idle.append(connection)
        if status >= 500 or status in _TRANSIENT:
            raise HTTPException(f"status {status}: {_message_in(text) or _NOT_FUSEE}")
        if status in _BAD_BODY:
            reason = _message_in(text) or (
                f"a proxy answers {len(data):,} bytes with status {status}; check its limit for"
                " the size of a body, and whether it needs https"
            )
            raise EncodeError(f"the HTTP API has refused it: {reason}")
        try:
            answer = _read_answer(text)
        except ValueError:
            if self.has_answered and status not in _DENIED and not _message_in(text):
                # During a deploy, a proxy may lack its route or show a maintenance page.
                raise HTTPException(f"status {status}: {_NOT_FUSEE}") from None
            reason = _no_token() if status == 401 else _message_in(text) or _NOT_FUSEE
            raise ConfigError(f"{address.url} answers with status {status}: {reason}") from None
        self.has_answered = True
        if self.trouble:
            LOGGER.info("%s answers", address.url)
        # An answer takes up to a third of a lease period. That leaves time for another address.
        self.trouble, self.timeout_s = "", max(answer.lease * 2 / 3, TIMEOUT_S_MIN)
        return answer


def tls_context(ca_file: Path | str | None, cert_file: Path | str | None) -> ssl.SSLContext | None:
    """Return the context for an authority and a client certificate. Raises `ConfigError`."""
    if ca_file is None and cert_file is None:
        return None
    try:
        context = ssl.create_default_context(cafile=ca_file)
        if cert_file is not None:
            context.load_cert_chain(cert_file, password="")
    except OSError as error:
        files = worded("--ca-file or --cert-file", "the CA file or the certificate file")
        raise ConfigError(
            f"cannot load {files} ({error}); use PEM files, and put a key without"
            " a password behind the certificate"
        ) from None
    return context


def _no_token() -> str:
    return "a valid token is needed: " + worded(
        "give --token-file a file that has only the token", "give one that has the role work"
    )


def _address_of(url: str) -> _Address:
    advice = "give the address of the HTTP API, as in http://127.0.0.1:7118"
    try:
        parts = urlsplit(url.strip() if "://" in url else f"http://{url.strip()}")
        port, authority = parts.port, parts.netloc.encode("idna").decode()
    except ValueError as error:
        raise ConfigError(f"the URL {url!r} is not valid ({error}); {advice}") from None
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.username is not None:
        raise ConfigError(f"a step worker needs an http or https URL without a user; {advice}")
    path = quote(parts.path.rstrip("/").removesuffix(_PREFIX), safe="/%:@!$&'()*+,;=")
    return _Address(url, parts.hostname, port, parts.scheme == "https", path, authority)


def _message_in(text: bytes) -> str:
    """Return the message in an error of the HTTP API, or "" if another program has answered."""
    try:
        error = msgspec.json.decode(text)["error"]
        return str(error["message"]) if "type" in error else ""
    except ValueError, TypeError, KeyError:
        return ""
