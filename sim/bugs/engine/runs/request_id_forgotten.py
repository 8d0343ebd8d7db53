DESCRIPTION = "The request ID of an older run of a workflow ID is kept only in memory (K-1)."
MODULE = "fusee.engine.runs.run_table"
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
