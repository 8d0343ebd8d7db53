DESCRIPTION = "A damaged batch counts as torn if the next one was in flight at the same time."
MODULE = "fusee.log.recovery.damage"
FRAGMENT = (
    "        return (EndClass.TORN if finding.has_older_unit else EndClass.FAULTY), 10, text\n"
)
INSTEAD = "        return EndClass.TORN, 10, text\n"
LEVEL = "byte"
SCENARIO = "company_is_no_proof_of_a_torn_write"
FAILURE = "Two concurrent writes were both acknowledged. The first is corrupted, and the second is taken as proof that the first was torn."
