"""A real MCP server: on stdio, or on an inherited socket for the kill harness.

python -m tests.agents.openai_agents.mcp_server [DESCRIPTOR DIRECTORY]
"""

import socket
import sys
from functools import partial

try:
    from mcp.server.mcpserver import MCPServer
except ImportError:  # Its name in mcp 1
    from mcp.server.fastmcp import FastMCP as MCPServer


def create(on_call=lambda label: None):
    server = MCPServer("stock", log_level="CRITICAL")
    asked = []

    @server.tool()
    def stock(item: str) -> str:
        """Return how many of an item are left."""
        on_call(f"stock {item}")
        return f"3 of {item}"

    @server.tool()
    def count() -> int:
        """Return how often this tool has been called."""
        asked.append(1)
        return len(asked)

    @server.tool()
    def hidden() -> None:
        """A test filters this tool out."""

    @server.prompt()
    def greeting(name: str) -> str:
        return f"Greet {name}."

    return server


if __name__ == "__main__":
    if sys.argv[1:]:
        import uvicorn

        from tests.agents.kills import note_call

        app = create(partial(note_call, directory=sys.argv[2])).streamable_http_app()
        listener = socket.socket(fileno=int(sys.argv[1]))
        uvicorn.Server(uvicorn.Config(app, log_level="critical", ws="none")).run([listener])
    else:
        create().run()
