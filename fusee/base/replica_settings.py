"""What the replicas of a group tell each other about their configuration (AD-21)."""

from collections.abc import Collection

import msgspec

NOT_SET = "not set"
MODE = "mode"
"""Compared like a setting: whether the replica runs the workflows itself, or is a server."""
LISTEN = "server.listen"


class ReplicaSettings(msgspec.Struct, frozen=True, omit_defaults=True):
    """The configuration of one process, as far as it matters to a failover. It holds no secret."""

    values: dict[str, str] = {}
    """The settings that must agree, by their keys in `fusee.toml`."""
    key_ids: tuple[str, ...] = ()
    """The IDs of its encryption keys. It encrypts with the first."""
    wants_encryption: bool = False
    """Whether it has a key, and does not defer encryption."""
    code: str = ""
    """A digest of the names and versions of its workflows."""
    build: str | None = None
    """The build of its application, or None if that is unknown."""
    checks_deploy: bool = False
    """Whether it begins with a deploy check."""
    acceptances: dict[str, int] = {}
    """The builds that an operator has accepted, each with the wall time at which that ends."""


def is_of_server(settings: ReplicaSettings) -> bool:
    """Return whether settings are those of a server, which has neither keys nor workflows."""
    return settings.values.get(MODE) == "server"


def mode_of(settings: ReplicaSettings | None) -> str:
    """Return a replica's mode as a message names it, or "" if its release does not report one."""
    if settings is None or MODE not in settings.values:
        return ""
    return "a server" if is_of_server(settings) else "an engine"


def differing_keys(replicas: Collection[ReplicaSettings]) -> tuple[str, ...]:
    """Return the settings on which replicas disagree.

    A setting that a replica does not name is no difference: its release may not have it.
    """
    keys = {key for one in replicas for key in one.values}
    return tuple(
        key
        for key in sorted(keys)
        if len({one.values[key] for one in replicas if key in one.values}) > 1
    )


def lacks_listener(own: ReplicaSettings, peers: Collection[ReplicaSettings], quorum: int) -> bool:
    """Return whether a server accepts no workers over TCP, although a quorum of servers does.

    Every quorum then contains a server that listens. So avoiding this one blocks no drain, also
    while the setting is being added to a group or removed from it.
    """
    listening = sum(one.values.get(LISTEN, NOT_SET) != NOT_SET for one in peers)
    return own.values.get(LISTEN) == NOT_SET and listening >= quorum
