DESCRIPTION = (
    "The next owner of a shard is not told of the slots that its runs have in advance (QU-11)."
)
MODULE = "fusee.server.reign"
FRAGMENT = "        self.queues.ask_again(shard % SHARD_COUNT)\n"
INSTEAD = ""
LEVEL = "queues_server"
SCENARIO = "queue_slots_hold_over_workers"
