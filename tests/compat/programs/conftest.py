"""The fixtures of the database's tests, and the environment of the agents' tests."""

import tests.agents.conftest  # noqa: F401  (It turns the frameworks' telemetry off.)
from tests.integrations.conftest import app, postgresql, url  # noqa: F401
