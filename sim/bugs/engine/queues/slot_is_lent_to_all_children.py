DESCRIPTION = "A parent lends its slot to all its waiting children at once (QU-17)."
MODULE = "fusee.engine.queues.loans"
FRAGMENT = "self.below_lenders.update(below)"
INSTEAD = (
    "self.loans += [Loan(holder, Waiter(x, r.order, holder[0]), r) for x in below"
    " if x != run and (r := self._waiting.get(x))]"
)
LEVEL = "queues"
SCENARIO = "parents_lend_their_slots"
