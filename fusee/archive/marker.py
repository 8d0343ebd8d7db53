"""Remember in the data directory that an archive exists, to notice its deletion (AR-12)."""

import hashlib
import os
from contextlib import suppress
lazy from pathlib import Path

from fusee.io.disk.durable_files import create_file
lazy from fusee.archive.client_settings import StoreAddress

FILE = "backup-seen"


class ArchiveMarker:
    """A file with a digest of the group and the location whose head this replica has seen last."""

    def __init__(self, directory: Path, address: StoreAddress, group_id: bytes) -> None:
        self._directory = directory
        place = str(address.directory or address.url).rstrip("/")
        identity = ascii((group_id, place, address.endpoint))
        self._content = hashlib.sha256(identity.encode()).hexdigest().encode()
        self.is_set = False
        """Whether the file names this archive. A damaged file names none."""
        with suppress(OSError):
            self.is_set = (directory / FILE).read_bytes() == self._content

    def set(self) -> None:
        """Write the file if necessary. A full disk must not stop the backup, so this may fail."""
        if self.is_set:
            return
        with suppress(OSError):
            dir_fd = os.open(self._directory, os.O_RDONLY)
            try:
                create_file(dir_fd, FILE, [self._content])
            finally:
                os.close(dir_fd)
            self.is_set = True
