"""Access an object store: S3, Google Cloud Storage, Azure Blob Storage or a local directory.

Only obstore's synchronous functions are used, because its asynchronous ones can abort the process
when the interpreter exits. Every method blocks, and releases the GIL while it waits.
"""

import os
import re
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from importlib.util import find_spec
from typing import Any
from urllib.parse import unquote, urlsplit
lazy from pathlib import Path

from fusee.archive.client_settings import StoreAddress, client_arguments
from fusee.archive.errors import ArchiveError, ArchiveNotFound, ArchiveUnavailable
from fusee.base.checksum import hash128
from fusee.base.errors import ConfigError
from fusee.io.disk.directory import make_directory
from fusee.io.disk.durable_files import UNFINISHED, begin_file, fill_file, rename_file

Version = dict[str, str]
"""Identifies one content of an object. S3 and Azure compare its ETag, and GCS its generation."""


def check_installed() -> None:
    """Raise `ConfigError` if obstore is not installed."""
    if find_spec("obstore") is None:
        raise ConfigError("backups need the package obstore: install Fusee's extra `backup`")


def open_objects(address: StoreAddress, *, for_writing: bool = False) -> Objects:
    """Return a client for an object store. No request is sent yet. Raises `ArchiveError`."""
    check_installed()
    from obstore.store import LocalStore, S3Store, from_url

    directory = address.directory
    if directory is not None and not for_writing and not os.path.isdir(directory):
        raise ArchiveNotFound(f"there is no backup at {directory}: it is not a directory")
    with _translated("get", address.url):
        if directory is not None:
            if for_writing:
                make_directory(directory.absolute())
            return LocalObjects(LocalStore(directory, automatic_cleanup=True), directory)
        arguments, url = client_arguments(address), urlsplit(address.url)
        if url.scheme == "s3":
            # `from_url` rejects the option aws_endpoint_url_s3, whose prefix it strips.
            store = S3Store(url.netloc, prefix=unquote(url.path).strip("/") or None, **arguments)
        else:
            connect: Any = from_url
            store = connect(address.url, **arguments)
    return Objects(store, address.url)


@contextmanager
def _translated(operation: str, name: str) -> Generator[None]:
    """Turn the errors of obstore and of the file system into `ArchiveUnavailable`."""
    from obstore.exceptions import BaseError

    try:
        yield
    except BaseException as error:
        # A panic in Rust is no `Exception`, so it would end the backup's thread without a report.
        is_panic = type(error).__name__ == "PanicException"
        if not (is_panic or isinstance(error, BaseError | OSError | ValueError | TypeError)):
            raise
        # obstore appends a debug dump, and the query of a URL may hold a signature.
        reason = re.sub(r"\?\S+", "", str(error).partition("\n\nDebug source")[0])
        reason = " ".join(reason.split())[:500]
        raise ArchiveUnavailable(f"cannot {operation} {name}: {reason}", operation) from None


def _version_of(meta: Mapping[str, Any]) -> Version:
    return {field: meta[field] for field in ("e_tag", "version") if meta[field] is not None}


class Objects:
    """The objects below one URL. Thread-safe. Every method raises `ArchiveUnavailable`."""

    def __init__(self, store: Any, url: str) -> None:
        self._store = store
        self.url = url.rstrip("/")

    def name_of(self, key: str) -> str:
        """Return the full name of an object, for messages."""
        return f"{self.url}/{key}"

    def get(self, key: str) -> tuple[bytes, Version] | None:
        """Return an object's content and version, or None if it does not exist."""
        with _translated("get", self.name_of(key)), suppress(FileNotFoundError):
            found = self._store.get(key)
            version = _version_of(found.meta)
            return bytes(found.bytes()), version
        return None

    def put(self, key: str, data: bytes, replaces: Version | None = None) -> bool:
        """Create an object, or replace the given version of it. Return whether that was done.

        The result can be False although the object was written: the client repeats a request
        whose answer was lost, and the repetition then fails its condition.
        """
        from obstore.exceptions import AlreadyExistsError, PreconditionError

        with _translated("put", self.name_of(key)):
            try:
                self._store.put(key, data, mode="create" if replaces is None else replaces)
            except AlreadyExistsError, PreconditionError:
                return False
        return True

    def keys(self, prefix: str, after: str | None = None) -> Iterator[list[str]]:
        """Yield the keys below a prefix that sort after `after`, in pages and in any order."""
        with _translated("list", self.name_of(prefix)):
            for page in self._store.list(prefix, offset=after, chunk_size=1000):
                yield [meta["path"] for meta in page]

    def folders(self) -> list[str]:
        """Return the names of the top-level folders."""
        with _translated("list", self.url):
            return list(self._store.list_with_delimiter()["common_prefixes"])

    def delete(self, keys: Sequence[str]) -> None:
        """Delete objects. If another process has deleted one of them, some may be left."""
        if keys:
            with _translated("delete", self.name_of(keys[0])), suppress(FileNotFoundError):
                self._store.delete(list(keys))

    def check_conditional_writes(self, prefix: str) -> None:
        """Raise `ArchiveError` if the store ignores the conditions of `put` (AR-3)."""
        key = f"{prefix}/{os.urandom(8).hex()}"
        try:
            self.put(key, b"first")
            created = self.get(key)
            self.put(key, b"created twice")
            is_correct = created is not None and self._content(key) == b"first"
            if created is not None and is_correct:
                self.put(key, b"second", created[1])
                self.put(key, b"replaced twice", created[1])
                is_correct = self._content(key) == b"second"
        finally:
            with suppress(ArchiveUnavailable):  # Expiry deletes a probe that is left.
                self.delete([key])
        if not is_correct:
            raise ArchiveError(
                f"the object store at {self.url} ignores conditional writes (If-None-Match and"
                " If-Match), so two primaries could overwrite each other's backup. Nothing is"
                " archived there; use a store that supports them"
            )

    def _content(self, key: str) -> bytes | None:
        found = self.get(key)
        return None if found is None else found[0]


class LocalObjects(Objects):
    """The files below a directory.

    obstore cannot replace a local file conditionally, and has no option to flush what it writes.
    This class therefore writes the files itself, under a lock that other processes respect too.
    """

    def __init__(self, store: Any, directory: Path) -> None:
        super().__init__(store, str(directory))
        self._directory = directory.absolute()

    def get(self, key: str) -> tuple[bytes, Version] | None:
        # A file's ETag is made of its inode, time and size, all of which can recur.
        found = super().get(key)
        return None if found is None else (found[0], {"e_tag": hash128(found[0]).hex()})

    def put(self, key: str, data: bytes, replaces: Version | None = None) -> bool:
        import fcntl

        path = self._directory / key
        # Lock a file, because NFS cannot lock a directory exclusively.
        with _translated("put", self.name_of(key)), open(self._directory / ".lock", "ab") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            try:
                found = self.get(key)
                if replaces != (None if found is None else found[1]):
                    return False
                _write_durably(path, data)
            finally:
                fcntl.flock(lock, fcntl.LOCK_UN)  # A forked child would keep it after the close.
        return True


def _write_durably(path: Path, data: bytes) -> None:
    make_directory(path.parent)
    folder_fd = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fd = begin_file(folder_fd, path.name)
        if os.geteuid() == 0:  # A verification by root must leave the head readable for the engine.
            owner = os.fstat(folder_fd)
            with suppress(OSError):
                os.fchown(fd, owner.st_uid, owner.st_gid)
        fill_file(folder_fd, fd, path.name, [data])
        rename_file(folder_fd, path.name + UNFINISHED, path.name)
    finally:
        os.close(folder_fd)
