"""`fusee backup`: inspect, take, verify and restore backups."""
