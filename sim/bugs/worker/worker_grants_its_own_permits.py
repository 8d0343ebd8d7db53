DESCRIPTION = "A worker starts a step before the server has granted its permits (SV-11)."
MODULE = "fusee.worker.permits"
FRAGMENT = """\
            self._requests[waiter], self._ungranted[request.number] = request, waiter
"""
INSTEAD = """\
            self._requests[waiter] = request
            self._on_grant(waiter)
"""
LEVEL = "model_server"
SCENARIO = "workers_share_a_limit"
