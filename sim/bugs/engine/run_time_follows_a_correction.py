DESCRIPTION = "The time of an open run goes back at a correction (TM-5)."
MODULE = "fusee.sdk.ops.values"
FRAGMENT = """\
        offset_us = self.offset_us()
        return self.read_time(max(self._group_us() - offset_us, self._reads.read_us), offset_us)
"""
INSTEAD = """\
        return self.real_now_us()
"""
LEVEL = "clocks"
SCENARIO = "a_correction_returns_to_real_time"
