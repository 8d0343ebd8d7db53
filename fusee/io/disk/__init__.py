"""Directories, locks and durable writes on a real disk.

An engine locks its directory (`directory`), checks the file system (`mounts`, `file_systems`) and
picks the fastest durable write method (`write_methods`, `calibration`). It then reads and writes
through a `file_device.FileDevice`. A `submitter.Submitter` runs each write inline or in a thread.

`durable_files` and `new_directory` create a file or a directory atomically.
"""
