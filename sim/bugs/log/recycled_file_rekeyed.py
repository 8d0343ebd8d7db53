DESCRIPTION = "A recycled segment gets a new key, so its old tags no longer prove anything."
MODULE = "fusee.log.segment"
FRAGMENT = """\
    return msgspec.structs.replace(header, number=number, life=header.life + 1, first_seq=first_seq)
"""
INSTEAD = """\
    key = header.file_key ^ number
    return msgspec.structs.replace(
        header, number=number, file_key=key, life=header.life + 1, first_seq=first_seq
    )
"""
LEVEL = "byte"
SCENARIO = "recycled_frames_are_ignored"
FAILURE = "A file is recycled, and its old content is still readable."
