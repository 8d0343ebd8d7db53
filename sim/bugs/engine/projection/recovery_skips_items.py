DESCRIPTION = "Recovery leaves items to the store, so new ones take their offsets meanwhile (IT-3)."
MODULE = "fusee.engine.projection.recovery"
FRAGMENT = (
    "            self.table.open_tail().add(group.workflow_id, group.ordinal, records, self.op)\n"
)
INSTEAD = ""
LEVEL = "streams"
SCENARIO = "an_offset_keeps_its_item"
