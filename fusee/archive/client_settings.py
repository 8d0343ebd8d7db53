"""Decide the settings of obstore's client for a bucket.

obstore reads the environment first, and then applies the settings that it is given. It cannot be
told to forget a variable, and some variables outrank a setting of another name. This module makes
the configuration win over the credentials file, and that file over the environment. If the file
has credentials, no part of them comes from the environment (AR-9).
"""

import ipaddress
import os
import tomllib
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from fusee.archive.errors import ArchiveError
from fusee.base.text import decode_text

_RETRIES = {
    "max_retries": 2,
    "retry_timeout": timedelta(seconds=30),
    "backoff": {
        "init_backoff": timedelta(seconds=1.1),
        "max_backoff": timedelta(seconds=1.5),
        "base": 2,
    },
}
"""Few, because the archiver repeats a failed round, and an outage should show up quickly. Each
waits for over a second, because GCS and R2 allow only one write a second to an object."""
_TIMEOUTS = {"connect_timeout": timedelta(seconds=5), "timeout": timedelta(seconds=60)}
_KEY_PREFIXES = {"s3": ("aws_",), "gs": ("google_",), "az": ("azure_storage_", "azure_")}
_S3_ENDPOINTS = ("endpoint_url_s3", "endpoint_url", "endpoint")
_S3_KEYS = ("access_key_id", "secret_access_key")
_S3_SOURCES = (
    _S3_KEYS,
    ("web_identity_token_file",),
    ("container_credentials_relative_uri",),
    ("container_credentials_full_uri",),
)
_GCS_SOURCES = (
    ("bearer_token",),
    ("service_account_key",),
    ("service_account", "service_account_path"),
    ("application_credentials",),
)
"""The options that select each source of credentials, in obstore's order of preference."""
_AZURE_TYPES = {
    "bearer_token": ("bearer_token", "token"),
    "access_key": ("account_key", "access_key", "master_key"),
    "workload_identity": ("federated_token_file",),
    "client_secret": ("client_secret",),
    "sas_token": ("sas_key", "sas_token"),
    "azure_cli": ("use_azure_cli",),
    "managed_identity": ("msi_endpoint", "identity_endpoint", "msi_resource_id", "object_id"),
}


@dataclass(frozen=True, slots=True)
class StoreAddress:
    """Where an object store is, and how to authenticate. See `BackupConfig` for the fields."""

    url: str
    endpoint: str | None = None
    region: str | None = None
    path_style: bool = True
    credentials_file: Path | None = None
    ca_file: Path | None = None

    @property
    def directory(self) -> Path | None:
        """The local directory that `url` names, or None if it names a bucket."""
        path = self.url.removeprefix("file://")
        return None if "://" in path else Path(path)


class _Options:
    """The options of one client. obstore accepts each with or without its cloud's prefix."""

    def __init__(self, scheme: str, config: dict[str, Any]) -> None:
        self.config = config
        self._prefixes = ("", *_KEY_PREFIXES[scheme])

    def _keys(self, names: tuple[str, ...]) -> list[str]:
        spellings = [prefix + name for name in names for prefix in self._prefixes]
        return [key for one in spellings for key in self.config if key.lower() == one]

    def get(self, *names: str) -> Any:
        """Return the value of the first of these options that is set, or None."""
        return next((self.config[key] for key in self._keys(names)), None)

    def set(self, name: str, value: object, *aliases: str) -> None:
        """Set an option, and remove its other spellings."""
        for key in self._keys((name, *aliases)):
            self.config.pop(key, None)
        self.config[name] = value

    def set_default(self, name: str, value: object) -> None:
        """Set an option that the file does not set, so that no variable can."""
        if self.get(name) is None:
            self.config[name] = value


def client_arguments(address: StoreAddress) -> dict[str, Any]:
    """Return the keyword arguments for obstore's client. Raises `ArchiveError`."""
    scheme = address.url.partition("://")[0]
    options = _Options(scheme, _read_credentials(address.credentials_file))
    client: dict[str, Any] = dict(_TIMEOUTS)
    arguments: dict[str, Any] = {
        "config": options.config,
        "client_options": client,
        "retry_config": _RETRIES,
    }
    endpoint = address.endpoint or options.get(*_S3_ENDPOINTS, "base_url")
    if scheme == "s3":
        _locate_s3(address, options, endpoint)
        if keys := _s3_keys(address, options):
            # obstore would add AWS_SESSION_TOKEN to keys that it gets as options.
            arguments["credential_provider"] = lambda: keys
        has_credentials = _has_source(address, options, "AWS_", _S3_SOURCES)
    elif scheme == "gs":
        if endpoint:
            options.set("base_url", endpoint)
        has_credentials = _has_source(address, options, "GOOGLE_", _GCS_SOURCES)
    else:
        if endpoint:
            options.set("endpoint", endpoint)
            options.set_default("use_emulator", False)
        kinds = [kind for kind, names in _AZURE_TYPES.items() if options.get(*names)]
        if has_credentials := bool(kinds):
            options.set_default("credential_type", kinds[0])
    if has_credentials:
        options.set_default("skip_signature", False)
    # The client's options replace all those of the environment, including this permission.
    variable = f"{_KEY_PREFIXES[scheme][-1]}allow_http".upper()
    is_allowed = os.environ.get(variable, "").lower() in ("true", "1", "yes", "on")
    if is_allowed or str(endpoint).startswith("http://"):
        client["allow_http"] = True
    if address.ca_file is not None:
        client["root_certificate"] = decode_text(address.ca_file.read_bytes(), "replace").encode()
    return arguments


def _locate_s3(address: StoreAddress, options: _Options, endpoint: str | None) -> None:
    """Set the endpoint and the style of requests, so that every request names the bucket."""
    variables = (os.environ.get(f"AWS_{name.upper()}") for name in _S3_ENDPOINTS)
    endpoint = endpoint or next(filter(None, variables), None)
    is_virtual = not address.path_style
    if endpoint:
        if is_virtual:
            named = _with_bucket(endpoint, urlsplit(address.url).netloc)
            endpoint, is_virtual = named or endpoint, named is not None
        # This option outranks `endpoint`, wherever either comes from.
        options.set("aws_endpoint_url_s3", endpoint.rstrip("/"), *_S3_ENDPOINTS)
    options.set("virtual_hosted_style_request", is_virtual)
    options.set_default("conditional_put", "etag")
    if address.region is not None:
        options.set("region", address.region, "default_region")


def _with_bucket(endpoint: str, bucket: str) -> str | None:
    """Return an endpoint that names the bucket, or None: an IP address has no subdomains."""
    parts = urlsplit(endpoint)
    host = parts.hostname or ""
    if f"{host}.".startswith(f"{bucket.lower()}.") or parts.path.rstrip("/").endswith(f"/{bucket}"):
        return endpoint
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return parts._replace(netloc=f"{bucket}.{parts.netloc}").geturl()
    return None


def _s3_keys(address: StoreAddress, options: _Options) -> dict[str, Any] | None:
    """Return the file's keys in the form of obstore's `S3Credential`, or None if it has none."""
    keys = {name: options.get(name) for name in _S3_KEYS}
    token = options.get("session_token", "token")
    if token is None and all(value is None for value in keys.values()):
        return None
    if missing := [name for name, value in keys.items() if not (value and isinstance(value, str))]:
        raise ArchiveError(
            f"{address.credentials_file} lacks {' and '.join(missing)}, as text in quotes. Put all"
            " the credentials into the file, or all into the environment"
        )
    return {**keys, "token": token or None, "expires_at": None}


def _has_source(
    address: StoreAddress, options: _Options, prefix: str, sources: tuple[tuple[str, ...], ...]
) -> bool:
    """Return whether the file has credentials. Refuse a variable that obstore would prefer."""
    for rank, names in enumerate(sources):
        if options.get(*names) is not None:
            variables = [prefix + name.upper() for better in sources[:rank] for name in better]
            if found := [variable for variable in variables if variable in os.environ]:
                raise ArchiveError(
                    f"obstore would use {' and '.join(found)} instead of {names[0]} in"
                    f" {address.credentials_file}. Remove one of the two"
                )
            return True
    return False


def _read_credentials(file: Path | None) -> dict[str, Any]:
    if file is None:
        return {}
    try:
        credentials = tomllib.loads(decode_text(file.read_bytes()))
    except OSError as error:
        raise ArchiveError(f"cannot read the credentials file {file}: {error.strerror}") from None
    except ValueError:  # The parser's message could quote a secret.
        credentials = {}
    if not credentials:
        # Without credentials, obstore would silently use the machine's own identity.
        raise ArchiveError(f'{file} holds no credentials: write lines like access_key_id = "..."')
    return credentials
