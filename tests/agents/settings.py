"""The settings under which a test sees what an agent does after a diagnostic."""

WARNING = {"diagnostics": {"agent-change-lost": "warn", "agent-differs": "warn"}}
