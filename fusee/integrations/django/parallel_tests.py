"""Keep the processes of `manage.py test --parallel` on the SQLite file that the settings name.

Django copies that file for each process. Unless Python forks the processes, each then loads its
copy into memory. There, threads fail with "database table is locked" instead of waiting for each
other, and a step process cannot reach the database at all.
"""

import re
from pathlib import Path

lazy from django.db.backends.base.base import BaseDatabaseWrapper

_COPY_IN_MEMORY = r"file:memorydb_{alias}_(\d+)\?mode=memory&cache=shared"
"""Django's name for the database of the process with that number."""


def use_test_file(connection: BaseDatabaseWrapper, **_: object) -> None:
    """Receive Django's signal `connection_created`."""
    settings = connection.settings_dict
    if connection.vendor != "sqlite" or not (name := settings.get("TEST", {}).get("NAME")):
        return
    pattern = _COPY_IN_MEMORY.format(alias=re.escape(connection.alias))
    if found := re.fullmatch(pattern, str(settings["NAME"])):
        copy = Path(name).with_name(f"{Path(name).stem}_{found[1]}{Path(name).suffix}")
        if copy.is_file():
            settings["NAME"] = str(copy)  # The connections of all threads share these settings.
            connection.close()
            connection.connect()
