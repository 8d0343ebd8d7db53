DESCRIPTION = (
    "A frame counts as the next one if its batch fits, without checking the frame chain (S-2)."
)
MODULE = "fusee.log.recovery.chain"
FUNCTION = "Chain.is_continued_by"
REPLACEMENT = """\
def is_continued_by(self, envelope: Envelope) -> bool:
    return envelope.boot_count <= self.boot_count_max
"""
LEVEL = "byte"
SCENARIO = "dropped_frames_stay_dropped"
FAILURE = (
    "A crashed process's second write fits the log again once its predecessor has been rewritten."
)
