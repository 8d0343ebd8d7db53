"""Tell each worker which workflow versions only other workers have (SV-18).

While all workers have the same code, this sends nothing. With fleets, the versions of a workflow's
own fleet count, and each worker also learns which fleet that is (FL-1).
"""

from collections.abc import Mapping
from itertools import islice

from fusee.base.limits import FLEET_WORKFLOWS_MAX
from fusee.wire.worker_messages import Code, Homes, RemoteCode
lazy from fusee.server.fleets import FleetTable

_VERSION_BYTES = 50
"""The estimated size of one version in the message."""


def announce_code(fleets: FleetTable, retentions_s: Mapping[Code, int]) -> None:
    """Send the workers what has changed for them. `retentions_s` is `FleetTable.served_code`."""
    homes = {name: home.name for name, home in fleets.homes.items()} if fleets.is_divided else None
    for fleet in fleets:
        for worker in fleet.workers:
            if homes != worker.homes:
                worker.homes = homes
                worker.send(Homes(homes), _VERSION_BYTES * len(homes or ()))
        by_code: dict[frozenset[Code], list[tuple[str, str, int]]] = {}
        for worker in fleet.eligible():
            if worker.code not in by_code:
                own = {code for code in worker.code if fleets.home_of(code[0]) is fleet}
                lacking = islice(sorted(retentions_s.keys() - own), FLEET_WORKFLOWS_MAX)
                by_code[worker.code] = [(*code, retentions_s[code]) for code in lacking]
            versions = by_code[worker.code]
            if worker.retentions_s and versions != worker.remote_code:
                worker.remote_code = versions
                worker.send(RemoteCode(versions), _VERSION_BYTES * len(versions))
