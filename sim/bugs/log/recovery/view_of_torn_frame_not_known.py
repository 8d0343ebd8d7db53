DESCRIPTION = "Only intact frames are checked for a view that the superblock does not know (S-5)."
MODULE = "fusee.log.recovery.damage"
FRAGMENT = """\
    if envelope.boot_count > chain.boot_count_max or envelope.accept_view > chain.view_max:
"""
INSTEAD = """\
    if envelope.boot_count > chain.boot_count_max:
"""
LEVEL = "byte"
SCENARIO = "superblocks_know_every_view"
