DESCRIPTION = "A backup skips committed records that fit no run it knows (E-4)."
MODULE = "fusee.engine.projection.recovery"
FRAGMENT = "        except msgspec.ValidationError as error:\n"
INSTEAD = """\
        except DamagedTable:
            pass
        except msgspec.ValidationError as error:
"""
LEVEL = "cluster"
SCENARIO = "what_does_not_fit_stops_a_backup"
FAILURE = "A committed batch fits the primary's state but not that of its backups, which skip it or guess."
