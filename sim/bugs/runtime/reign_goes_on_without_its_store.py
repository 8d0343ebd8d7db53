DESCRIPTION = (
    "A replica goes on leading after a damaged store has interrupted its takeover (RS-42)."
)
MODULE = "fusee.runtime.backends.roles"
FRAGMENT = "            self.step_down()\n            return\n"
INSTEAD = ""
LEVEL = "cluster"
SCENARIO = "a_reign_on_a_damaged_store_ends"
