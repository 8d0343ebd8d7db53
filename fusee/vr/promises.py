"""Save the view and the log view in the superblock, and tell whether they are durable yet.

They are a replica's promises to its peers. A message may carry a view only once that view is
durable (G-1), and may make claims about a log only once its log view is durable (G-2). One
superblock update runs at a time. Changes made in the meantime go into the next update.
"""

from fusee.vr.ready import Ready, Save
lazy from fusee.vr.state import ReplicaState


def save(state: ReplicaState, ready: Ready) -> None:
    """Start a superblock update unless one is running. It includes any uncertain ops (R-5)."""
    if not state.is_saving:
        state.is_saving = True
        state.has_more_to_save = False
        remembered = tuple(state.remembered.values())
        ready.save = Save(
            state.view,
            state.log_view,
            state.vouch,
            state.unknown,
            state.table,
            remembered,
            is_barred=bool(state.fault),
        )


def on_saved(state: ReplicaState, saved: Save, ready: Ready) -> bool:
    """Finish a superblock update. Return whether it has the current view and log view."""
    assert state.is_saving
    assert saved.view >= state.saved_view, "a saved view decreased (J3)"
    assert saved.log_view >= state.saved_log_view, "a saved view decreased (J3)"
    state.is_saving = False
    state.saved_view, state.saved_log_view = saved.view, saved.log_view
    if saved.is_barred:
        ready.fault = state.fault
    is_all = (saved.view, saved.log_view) == (state.view, state.log_view)
    if not is_all or state.has_more_to_save:
        save(state, ready)
    return is_all


def is_view_saved(state: ReplicaState) -> bool:
    """Return whether the current view is durable, so that messages may carry it (G-1)."""
    return state.saved_view == state.view


def is_log_view_saved(state: ReplicaState) -> bool:
    """Return whether view and log view are durable, so that messages may describe the log (G-2)."""
    return state.saved_view == state.view and state.saved_log_view == state.log_view
