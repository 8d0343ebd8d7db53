"""An MCP server on stdio with one tool. It appends each call to the file that it is given."""

import sys
from pathlib import Path

from mcp.server.mcpserver import MCPServer

server = MCPServer("stock", instructions="Count in boxes.")


@server.tool()
def count(item: str) -> int:
    with Path(sys.argv[1]).open("a") as calls:
        print(item, file=calls)
    return len(item)


@server.resource("stock://logo", mime_type="image/png")
def logo() -> bytes:
    return b"\xff\x00"


@server.resource("stock://items/{item}")
def label(item: str) -> str:
    return item.upper()


@server.prompt()
def order(item: str) -> str:
    return f"Order {item}."


server.run()
