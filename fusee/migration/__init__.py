"""Raise the directory of an earlier release to what this release writes (K-5).

Each format level has only added records and fields, and the decoders read all of them. So no batch
and no journal is rewritten. `superblock` changes the directory's level, and `run_store` adds what
the store's schema lacks. Neither needs the encryption key.
"""
