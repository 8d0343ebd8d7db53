DESCRIPTION = "A worker answers a read without a heartbeat that confirms its session (SV-13)."
MODULE = "fusee.worker.link"
FRAGMENT = """\
            self.heartbeats.confirm(then)
"""
INSTEAD = """\
            then(True)
"""
LEVEL = "server"
SCENARIO = "a_cut_off_worker_answers_no_read"
