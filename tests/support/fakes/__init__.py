"""Stand-ins for disks, networks, peers and outside services, which a test controls."""
