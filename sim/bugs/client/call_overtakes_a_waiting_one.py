DESCRIPTION = "A call overtakes an earlier one that waits for the journal of their run (BG-6)."
MODULE = "fusee.client.journal_waits"
FRAGMENT = 'if self.counts and getattr(request, "workflow_id", None) in self.counts:'
INSTEAD = "if False:"
LEVEL = "full"
SCENARIO = "calls_wait_for_a_long_journal"
