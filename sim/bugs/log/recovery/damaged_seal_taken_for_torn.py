DESCRIPTION = (
    "A damaged seal is treated as torn because it carries no batch, so later frames are dropped."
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
