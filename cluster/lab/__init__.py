"""`make demo-ansible`: run the real playbooks against three throw-away systemd hosts."""
