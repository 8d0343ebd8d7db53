"""A step worker's requests to the HTTP API, over connections that stay open."""

import re
import socket
import ssl
import threading
from collections.abc import Sequence
from contextlib import suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from ssl import SSLEOFError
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
_PLAIN_HEAD = re.compile(
    rb"HTTP/1\.1 200 [^\r]*\r\n"
    rb"(?:content-length: (\d{1,9})\r\n|(?!transfer-encoding|connection: *close)[^\r]+\r\n)+\r\n",
    re.IGNORECASE,
)
"""The head of a successful response that leaves its connection open. The group is its length."""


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
    status: str = ""
    ended: list[str] = []
    harmless: list[str] = []


class _Address(NamedTuple):
    url: str
    host: str
    port: int | None
    is_tls: bool
    path: str
    authority: str


_read_answer = msgspec.json.Decoder(Answer).decode


class StepApi:
    """The addresses and credentials that the connections of one step worker share.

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


class Connection:
    """The connection of one thread. It tries the addresses in turn."""

    def __init__(self, api: StepApi) -> None:
        self._api = api
        self._http: HTTPConnection | None = None
        self._index = 0
        self._headers = api.headers
        self._is_ended = threading.Event()

    def post(self, route: str, body: dict[str, Any]) -> Answer | None:
        """Repeat a request until it is answered. Return None once `end` has been called.

        Raises:
            EncodeError: The API does not take this body.
            ConfigError: The API does not take this step worker.
        """
        api, data, pause_s = self._api, msgspec.json.encode(body), PAUSE_S_MIN
        upload_s = 0.0
        while not self._is_ended.is_set():
            was_open = self._http is not None
            try:
                return self._post_once(route, data, api.timeout_s + upload_s)
            except (OSError, HTTPException) as error:
                self.close()
                if isinstance(error, TimeoutError):
                    upload_s = min(2 * (upload_s + api.timeout_s), len(data) / BYTES_PER_S_MIN)
                # A server closes idle connections.
                if self._is_ended.is_set() or (was_open and isinstance(error, ConnectionError)):
                    continue
                if not api.trouble:
                    url = api.addresses[self._index].url
                    LOGGER.diagnose(
                        "engine-unreachable", "%s does not answer (%s); trying again", url, error
                    )
                api.trouble = str(error) or repr(error)
                api.current = (self._index + 1) % len(api.addresses)
            self._is_ended.wait(pause_s)
            pause_s = min(2 * pause_s, PAUSE_S_MAX)
        return None

    def end(self) -> None:
        """End `post` in another thread."""
        self._is_ended.set()
        http = self._http
        if http is not None and (connected := http.sock) is not None:
            with suppress(OSError):
                socket.socket.shutdown(connected, socket.SHUT_RDWR)  # Below TLS, if there is any.

    def close(self) -> None:
        """Close the socket; in the connection's own thread."""
        http, self._http = self._http, None
        if http is not None:
            http.close()

    def _post_once(self, route: str, data: bytes, timeout_s: float) -> Answer:
        api = self._api
        http = self._http or self._connect()
        address = api.addresses[self._index]
        if http.sock.gettimeout() != timeout_s:
            http.sock.settimeout(timeout_s)
        head = (
            f"POST {address.path}{_PREFIX}/steps/{route} HTTP/1.1\r\nHost: {address.authority}\r\n"
            f"{self._headers}Content-Length: {len(data)}\r\n\r\n"
        )
        # A proxy may refuse a body and close. If it has not answered, the read fails too.
        with suppress(ConnectionError, SSLEOFError):
            http.sock.sendall(head.encode() + data)  # Two writes would wake the server twice.
        status, text = self._read_response(http.sock)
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
            if api.has_answered and status not in _DENIED and not _message_in(text):
                # During a deploy, a proxy may lack its route or show a maintenance page.
                raise HTTPException(f"status {status}: {_NOT_FUSEE}") from None
            reason = _no_token() if status == 401 else _message_in(text) or _NOT_FUSEE
            raise ConfigError(f"{address.url} answers with status {status}: {reason}") from None
        api.has_answered = True
        if api.trouble:
            LOGGER.info("%s answers", address.url)
        # An answer takes up to a third of a lease period. That leaves time for another address.
        api.trouble, api.timeout_s = "", max(answer.lease * 2 / 3, TIMEOUT_S_MIN)
        return answer

    def _read_response(self, connected: socket.socket) -> tuple[int, bytes]:
        """Return a status and a body. `http.client` reads all but the plainest responses.

        Its parser of headers would take longer than all else that a step worker does for a step.
        """
        with HTTPResponse(connected, method="POST") as response:
            head = _PLAIN_HEAD.match(response.fp.peek())
            if head is not None and head[1]:
                size_bytes = head.end() + int(head[1])
                whole = response.fp.read(size_bytes)
                if len(whole) < size_bytes:
                    raise ConnectionResetError("the response is incomplete")
                return 200, whole[head.end() :]
            response.begin()
            text = response.read()
        if response.will_close:
            self.close()
        return response.status, text

    def _connect(self) -> HTTPConnection:
        api = self._api
        self._index = api.current
        _, host, port, is_tls, *_ = api.addresses[self._index]
        timeout_s = min(api.timeout_s, 2 * TIMEOUT_S_MIN)
        if is_tls:
            http: HTTPConnection = HTTPSConnection(host, port, timeout=timeout_s, context=api.tls)
        else:
            http = HTTPConnection(host, port, timeout=timeout_s)
        self._http = http
        http.connect()
        self._headers = api.headers
        # The user's token opens all of that user's engines, so no other user's port may get it.
        if not api.has_token and (token := read_token()) and is_own_listener(http.sock):
            self._headers += f"Authorization: Bearer {token}\r\n"
        if self._is_ended.is_set():
            raise ConnectionAbortedError
        return http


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
