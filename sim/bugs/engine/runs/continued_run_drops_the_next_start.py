DESCRIPTION = (
    "A run that continues as a new one forgets the debounced start that waits for it (QU-10)."
)
MODULE = "fusee.engine.runs.control"
FRAGMENT = "    if state.next_start is not None:\n        records.append(replace(state.next_start, at_us=now_us))\n"
INSTEAD = ""
LEVEL = "queues"
SCENARIO = "debounced_input_survives"
