DESCRIPTION = "A frame from a boot that the superblock does not know is treated as stale."
MODULE = "fusee.log.recovery.damage"
FRAGMENT = """\
    if envelope.boot_count > chain.boot_count_max or envelope.accept_view > chain.view_max:
"""
INSTEAD = """\
    if envelope.accept_view > chain.view_max:
"""
LEVEL = "byte"
SCENARIO = "superblocks_know_every_boot"
