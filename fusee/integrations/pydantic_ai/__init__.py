"""Durable agents with Pydantic AI (docs/pydantic-ai.md)."""

from fusee.integrations.frameworks import check_version

check_version("pydantic-ai")

from fusee.integrations.pydantic_ai.capability import FuseeDurability  # noqa: E402

__all__ = ["FuseeDurability"]
