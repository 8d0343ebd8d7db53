"""Decide from a mount's type and options whether it keeps what the engine has flushed.

A flush succeeds on every one of these mounts, so no measurement can find the problem. An engine
refuses the classic network file systems, and memory outside the temporary directory. It only warns
of the others, which are reasonable places for tests or may be configured to be safe.
"""

import re

lazy from fusee.io.disk.mounts import Mount

# Their locks are kept by a server that may forget them, or by this host alone, and their flushes
# may end in another machine's memory.
_REFUSED = ("nfs", "nfs4", "cifs", "smb3", "smbfs", "ncpfs", "afs", "fuse.sshfs", "fuse.s3fs")
_MEMORY = ("tmpfs", "ramfs", "devtmpfs", "rootfs")
_MEMORY_DEVICE = re.compile(r"/dev/z?ram\d+")
_DISTRIBUTED = (
    "beegfs", "ceph", "ceph-fuse", "gfs2", "glusterfs", "gpfs", "juicefs", "lustre", "ocfs2",
)  # fmt: skip
_OBJECT_STORES = ("blobfuse", "blobfuse2", "gcsfuse", "goofys", "mountpoint-s3", "rclone")
_HOST_SHARES = ("9p", "fakeowner", "grpcfuse", "prl_fs", "vboxsf", "virtiofs", "vmhgfs-fuse")
_VOLATILE = frozenset(("volatile", "fsync=volatile"))  # Newer kernels show the second form.
_NO_BARRIERS = frozenset(("nobarrier", "barrier=0", "fsync_mode=nobarrier"))


def is_memory(mount: Mount) -> bool:
    """Return whether a mount has no storage below it."""
    return mount.fs_type in _MEMORY or bool(_MEMORY_DEVICE.fullmatch(mount.source))


def refusal_reason(mount: Mount) -> str | None:
    """Return why no engine opens on a mount, as a phrase that follows the directory's path."""
    if mount.fs_type not in _REFUSED:
        return None
    return (
        f"is on a network file system ({mount.fs_type}, {mount.source}), where neither"
        " locks nor flushes can be relied on; use a directory on a local disk"
    )


def durability_warning(mount: Mount) -> str | None:
    """Return what a mount may lose, as a phrase that follows the directory's path.

    Returns None if nothing is known against the mount.
    """
    options = mount.options.split(",")
    name = mount.fs_type.removeprefix("fuse.")
    if is_memory(mount):
        risk = "memory: all runs are gone when the machine stops or the mount is removed"
    elif name == "overlay" and _VOLATILE.intersection(options):
        risk = (
            "a volatile overlay, which ignores flushes: a crash of the machine can lose or damage"
            " acknowledged work, and all runs are gone when the container is removed"
        )
    elif name == "fuse-overlayfs":
        risk = (
            "a container's own layer, which may ignore flushes: all runs are gone when the"
            " container is removed"
        )
    elif _NO_BARRIERS.intersection(options):
        risk = (
            "a mount without write barriers, so flushes end in the disk's cache: a power cut can"
            " lose acknowledged work unless the disk has power-loss protection"
        )
    elif name in _DISTRIBUTED:
        risk = (
            "a distributed file system: its configuration decides whether a flush is durable, and"
            " whether the directory's lock keeps out an engine on another host"
        )
    elif name in _OBJECT_STORES:
        risk = (
            "an object store: acknowledged work is lost unless its whole file was uploaded, and"
            " the directory's lock does not keep out an engine on another host"
        )
    elif name in _HOST_SHARES:
        risk = (
            "a folder shared by the host: flushes may end in the host's memory, and the"
            " directory's lock may not keep out an engine outside this virtual machine"
        )
    elif mount.fs_type.startswith("fuse"):
        risk = (
            "a FUSE file system, whose program may ignore flushes: a crash can lose acknowledged"
            " work"
        )
    else:
        return None
    return f"is on {mount.fs_type}, {risk}. For data that must survive, use a local disk or volume"
