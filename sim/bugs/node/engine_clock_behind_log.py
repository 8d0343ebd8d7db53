DESCRIPTION = "An engine uses its own clock, even where that is behind the log's time."
MODULE = "fusee.node.commit_log_base"
FRAGMENT = """\
        if now_us > self.recent_us:
            self.recent_us = now_us
            return now_us
        return self._slowed_time_us()
"""
INSTEAD = """\
        self.recent_us = now_us
        return now_us
"""
LEVEL = "cluster"
SCENARIO = "time_is_monotonic_after_a_failover"
