DESCRIPTION = (
    "A damaged seal is taken for torn: it carries no batch, and what follows is forgotten."
)
MODULE = "fusee.log.recovery.damage"
FRAGMENT = """\
        reason = "a damaged seal, and nothing proves that no batch followed it"
        return DamageFinding(5, reason, envelope=envelope)
"""
INSTEAD = """\
        return DamageFinding(2, "a damaged seal, which carries no batch")
"""
LEVEL = "byte"
SCENARIO = "batches_behind_damaged_seals_are_missed"
