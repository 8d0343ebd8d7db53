DESCRIPTION = "Which request began an older run of an ID is kept in memory only."
MODULE = "fusee.engine.run_table"
FRAGMENT = """\
                chain = self._requests.setdefault((workflow_id, before.facts().request_id), {})
                chain[before.ordinal] = None
"""
INSTEAD = """\
                if started is not None:
                    chain = self._requests.setdefault((workflow_id, before.facts().request_id), {})
                    chain[before.ordinal] = None
"""
LEVEL = "full"
SCENARIO = "requests_are_remembered"
