DESCRIPTION = "A signal that is retried after a failover gets a new ID, and counts twice."
MODULE = "fusee.client.retries"
FRAGMENT = "request = request.for_retry(since)"
INSTEAD = (
    "request = request.for_retry(since); request = replace(request, signal_id="
    "f'{request.signal_id}{since}') if hasattr(request, 'signal_id') else request"
)
LEVEL = "cluster"
SCENARIO = "calls_survive_their_primary"
