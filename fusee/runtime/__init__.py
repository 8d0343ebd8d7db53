"""What surrounds an open engine: its configuration, its services, and the systemd protocol."""
