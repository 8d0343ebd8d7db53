DESCRIPTION = "Heartbeat replies report the commit position instead of the durable position (N-5)."
MODULE = "fusee.vr.backup"
FRAGMENT = """\
    adopt(state, message.silence_ns)
    acknowledge(state, ready)
"""
INSTEAD = """\
    adopt(state, message.silence_ns)
    ready.messages.append(
        (
            state.primary,
            PrepareOk(
                epoch=state.epoch,
                view=state.view,
                durable=state.tail.id_at(min(state.commit_op, state.durable_op)),
                head_op=state.head_op,
                echo_ns=state.echo_ns,
            ),
        )
    )
"""
LEVEL = "protocol"
SCENARIO = "lost_acks_are_made_up_for"
