DESCRIPTION = "A damaged batch counts as torn if the one behind it was submitted beside it."
MODULE = "fusee.log.recovery.damage"
FRAGMENT = (
    "        return (EndClass.TORN if finding.has_older_unit else EndClass.FAULTY), 10, text\n"
)
INSTEAD = "        return EndClass.TORN, 10, text\n"
LEVEL = "byte"
SCENARIO = "company_is_no_proof_of_a_torn_write"
