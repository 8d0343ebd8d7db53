DESCRIPTION = "Only a whole frame is asked whether the superblock knows its view."
MODULE = "fusee.log.recovery.damage"
FRAGMENT = """\
    if envelope.boot_count > chain.boot_count_max or envelope.accept_view > chain.view_max:
"""
INSTEAD = """\
    if envelope.boot_count > chain.boot_count_max:
"""
LEVEL = "byte"
SCENARIO = "superblocks_know_every_view"
