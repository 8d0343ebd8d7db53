"""The fixtures of the database's tests, and the environment of the agents' tests."""

from importlib.util import find_spec

import tests.agents.conftest  # noqa: F401  (It turns the frameworks' telemetry off.)

# The environments of the other Pythons have no database libraries.
if find_spec("sqlalchemy"):
    from tests.integrations.conftest import app, postgresql, url  # noqa: F401
else:
    collect_ignore = ["test_outbox.py"]
