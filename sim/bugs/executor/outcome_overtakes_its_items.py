DESCRIPTION = "A step's value is recorded without the items that are still in its buffer (SW-4)."
MODULE = "fusee.executor.runner"
FRAGMENT = (
    "    def _returned(self, attempt: Attempt, value: Any) -> None:\n"
    "        if attempt.items is not None:\n"
    "            attempt.items.close()\n"
)
INSTEAD = "    def _returned(self, attempt: Attempt, value: Any) -> None:\n"
LEVEL = "streams"
SCENARIO = "a_step_keeps_the_items_of_its_outcome"
