"""Determine which format level a group can commit, and what prevents it (K-4). Does no I/O."""

from fusee.base.worker_report import session_obstacles
lazy from fusee.admin.status.group_view import GroupView


def target_level(view: GroupView) -> int:
    """Return the level that an upgrade leads to: the newest that any member reads."""
    return max(view.format_level, *(one.readable_level or 0 for one in view.replicas))


def upgrade_obstacles(view: GroupView, level: int) -> list[str]:
    """Return a sentence for each member, worker or client that prevents committing a level."""
    found: list[str] = []
    for one in view.replicas:
        if one.readable_level is None:
            found.append(f"{one.name} does not answer as a member: bring it back, or replace it")
        elif one.readable_level < level:
            found.append(
                f"{one.name} reads only format level {one.readable_level}: upgrade Fusee on it"
            )
        elif one.write_obstacle and level > view.format_level:
            found.append(f"{one.name} {one.write_obstacle}: repair that, or replace it")
    return found + (session_obstacles(view.workers.older, level) if view.workers else [])
