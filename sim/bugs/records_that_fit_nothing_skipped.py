DESCRIPTION = "A backup skips committed records that fit no run it knows (E-4)."
MODULE = "fusee.engine.recovery"
FRAGMENT = """\
        for _, section in sections(batch):
            self.apply_section(section)
"""
INSTEAD = """\
        for _, section in sections(batch):
            try:
                self.apply_section(section)
            except DamagedTable:
                continue
"""
LEVEL = "cluster"
SCENARIO = "what_does_not_fit_stops_a_backup"
