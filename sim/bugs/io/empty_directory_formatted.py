DESCRIPTION = "A replica that finds no superblock creates a new one (L-1)."
MODULE = "fusee.io.wal.replica_open"
FRAGMENT = """\
    loaded = load_superblock(device)
    if loaded is None:
"""
INSTEAD = """\
    loaded = load_superblock(device)
    if loaded is None:
        from fusee.io.wal.files import NewGroup, format_directory
        from fusee.log.superblock import Member
        table = tuple(Member(slot, "", "", bytes([slot + 1]) * 16) for slot in range(3))
        format_directory(device, NewGroup(bytes(16), bytes(16), members=table), now_us=0)
        loaded = load_superblock(device)
    if loaded is None:
"""
LEVEL = "group"
SCENARIO = "empty_directories_are_nobodys"
FAILURE = "A member is started on an empty volume, and formats it."
