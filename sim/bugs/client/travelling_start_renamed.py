DESCRIPTION = "A forwarded start gets a new request ID on the primary."
MODULE = "fusee.client.start_check"
FRAGMENT = "replace(request, retention_s=retention_s, is_acknowledged=True)"
INSTEAD = (
    "replace(request, retention_s=retention_s, is_acknowledged=True,"
    " request_id=code.core.log.now_us().to_bytes(16) if executor else request.request_id)"
)
LEVEL = "cluster"
SCENARIO = "calls_survive_their_primary"
