DESCRIPTION = "A store that was built from chunks is used without checking its content (C-13)."
MODULE = "fusee.vr.checkpoint.fetch"
FRAGMENT = "    if outcome.content_id == fetch.checkpoint.content_id:\n"
INSTEAD = "    if outcome.content_id:\n"
LEVEL = "protocol"
SCENARIO = "stores_are_what_they_are_said_to_be"
FAILURE = (
    "The newest checkpoint file is assumed to be the applied state, although it was never applied."
)
