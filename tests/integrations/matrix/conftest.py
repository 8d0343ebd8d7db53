import tempfile
from contextlib import closing
from pathlib import Path

import pytest

from tests.integrations.apps import HAS_POSTGRESQL

collect_ignore = [] if HAS_POSTGRESQL else ["test_failovers.py", "test_relay.py", "test_steps.py"]


@pytest.fixture(scope="session")
def cluster():
    from tests.integrations.matrix.servers import Cluster

    # Not pytest's directory: under root, the servers run as a user who cannot enter that.
    with (
        tempfile.TemporaryDirectory(prefix="fusee-matrix-") as directory,
        closing(Cluster(Path(directory))) as started,
    ):
        started.start()
        yield started
