DESCRIPTION = (
    "A replica takes its identity from the directory, even if it is configured as another (L-1)."
)
MODULE = "fusee.runtime.backends.replicated"
FRAGMENT = "    if own.name != cluster.me:\n"
INSTEAD = "    if not own.name:\n"
LEVEL = "cluster"
SCENARIO = "directories_are_not_mixed_up"
