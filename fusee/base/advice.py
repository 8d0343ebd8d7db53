"""What an error tells the operator to do about a damaged directory.

A replica with peers must never be restored from a backup. It would forget what it has acknowledged
since, and the group could lose that data (RM-1).
"""

from typing import Final

RESTORE_OR_REPLACE: Final = (
    "If this engine has no other replicas, restore its directory from a backup. Otherwise start it"
    " on an empty directory, and run `fusee cluster replace`."
)
"""For damage that no replica can repair, where the code does not know whether there are peers."""
RESTORE_EVERYTHING: Final = (
    "Restore the whole engine or group with `fusee backup restore`, never a single replica"
)
"""For damage that all replicas share."""
