"""The TLS files of Fusee's own web server, which it reads again when they change."""

from __future__ import annotations

import asyncio
import ssl
from typing import Any

from fusee.base.errors import ConfigError
from fusee.base.logging import logger
from fusee.io.net.tls import CHECK_S, ChainEnd, fingerprint_of, presented_chain_end
lazy from fusee.runtime.config import WebConfig

LOGGER = logger("fusee.web")


class WebTls(ssl.SSLContext):
    """Stands for the context of the newest usable files. Use it on the web server's loop.

    Each set of files has a context of its own. A rejected set thus changes nothing, and a client
    cannot resume a session that it began under an authority that has since been removed.
    """

    chain_end: ChainEnd
    """The end of the chain that is in use. Any thread may read it."""
    _config: WebConfig
    _current: ssl.SSLContext
    _fingerprint: object
    _is_rejected = False

    @staticmethod
    def load(config: WebConfig) -> WebTls | None:
        """Read the files, or return None if there are none. Raises `ConfigError`."""
        if not (config.cert_file or config.key_file or config.client_ca_file):
            return None
        tls = WebTls(ssl.PROTOCOL_TLS_SERVER)
        tls._config, tls._fingerprint = config, _fingerprint_of(config)
        tls._current, tls.chain_end = _load(config)
        return tls

    def wrap_bio(self, *args: Any, **kwargs: Any) -> ssl.SSLObject:
        """Begin the handshake of a connection that asyncio has accepted."""
        self._refresh(retries=False)
        return self._current.wrap_bio(*args, **kwargs)

    def watch(self) -> None:
        """Check the files from now on, so that the status is current without new connections."""
        asyncio.get_running_loop().call_later(CHECK_S, self.watch)
        self._refresh(retries=self._is_rejected)  # A corrected permission changes no fingerprint.

    def _refresh(self, *, retries: bool) -> None:
        before, self._fingerprint = self._fingerprint, _fingerprint_of(self._config)
        has_changed = self._fingerprint != before
        if not (has_changed or retries):
            return
        try:
            self._current, self.chain_end = _load(self._config)
        except ConfigError as error:
            self._is_rejected = True
            if has_changed:
                LOGGER.diagnose(
                    "certificate-rejected",
                    "the web server keeps its old certificate, because it %s",
                    error,
                )
        else:
            self._is_rejected = False
            LOGGER.info("%s was renewed", self._config.cert_file)


def _fingerprint_of(config: WebConfig) -> object:
    return fingerprint_of(filter(None, (config.cert_file, config.key_file, config.client_ca_file)))


def _load(config: WebConfig) -> tuple[ssl.SSLContext, ChainEnd]:
    if not (config.cert_file and config.key_file):
        raise ConfigError("HTTPS and client certificates need both web.cert_file and web.key_file")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    files = f"web.cert_file {config.cert_file} and web.key_file {config.key_file}"
    try:
        context.load_cert_chain(config.cert_file, config.key_file, password="")
        chain_end = presented_chain_end(context)
        if config.client_ca_file:
            files = f"web.client_ca_file {config.client_ca_file}"
            context.load_verify_locations(config.client_ca_file)
            context.verify_mode = ssl.CERT_REQUIRED
    except OSError as error:
        raise ConfigError(
            f"cannot load {files} ({error.strerror}); use PEM files, and a key without a password"
            " that belongs to the certificate"
        ) from None
    return context, chain_end
