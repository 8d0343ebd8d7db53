"""The admin socket, `owner.sock`, through which commands reach a directory's running engine."""
