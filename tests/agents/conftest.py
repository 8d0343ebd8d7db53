"""The agent frameworks get dummy keys and a loopback endpoint, and report to nobody.

The variables are set at collection, because the frameworks read some of them when they are
imported. Child processes inherit them.
"""

import logging
import os
from importlib.util import find_spec

import pytest

os.environ.update(
    OPENAI_API_KEY="dummy",
    OPENAI_BASE_URL="http://127.0.0.1:9/v1",  # a test passes the address of its own server
    OPENAI_AGENTS_DISABLE_TRACING="1",
    PYDANTIC_AI_NO_BANNER="1",
    LOGFIRE_SEND_TO_LOGFIRE="false",
    LANGSMITH_TRACING="false",
    LANGCHAIN_TRACING_V2="false",
    LANGSMITH_ENDPOINT="http://127.0.0.1:9",
    FASTMCP_CHECK_FOR_UPDATES="off",
    FASTMCP_SHOW_SERVER_BANNER="false",
)

collect_ignore_glob = [
    pattern
    for module, pattern in (
        ("pydantic_ai", "*pydantic_ai*"),
        ("agents", "*openai_agents*"),
        ("langgraph", "*langgraph*"),
    )
    if find_spec(module) is None
]
collect_ignore = ["journals"] if collect_ignore_glob else []


@pytest.fixture
def no_warning_is_logged(caplog):
    """Fail on a warning, such as that a replay passes other arguments or leaves a task behind."""
    yield
    logged = [r.getMessage() for r in caplog.get_records("call") if r.levelno >= logging.WARNING]
    assert [line for line in logged if "keeps failing" not in line] == []
