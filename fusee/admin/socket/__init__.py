"""The admin socket, `owner.sock`, through which commands reach the engine that has a directory
open."""
