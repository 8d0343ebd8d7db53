"""Continuous backup to an object store, and point-in-time restore.

The package is called "archive" because a backup, in the rest of the code, is a replica that is not
the primary. An archive holds *bases*, which are exports of the run store, and *segments*, which are
consecutive committed batches. Its *head* names both.

- `objects` talks to the object store, `head` defines the head, and `layout` stores all three kinds.
- `buffer`, `archiver` and `base_upload` write the archive of a running engine.
- `restore`, `repeated_steps` and `verify` read it.

The format and the rules are in docs/internals/archive.md. Needs the extra `fusee[backup]`.
"""
