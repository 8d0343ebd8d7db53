DESCRIPTION = (
    "A spare segment is used although it is from a boot that the superblock does not know."
)
MODULE = "fusee.io.wal.files"
FRAGMENT = "    if header.first_seq > superblock.seq_floor:"
INSTEAD = "    if header.first_seq > superblock.seq_floor and not is_ours:"
LEVEL = "byte"
SCENARIO = "spares_of_unknown_boots_are_refused"
