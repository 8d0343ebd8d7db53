"""Send values through a client that openapi-python-client has generated, and print the results.

It runs in the generator's environment. Its arguments are the API's URL, and the values by workflow.
"""

import json
import os
import sys
from importlib import import_module
from typing import get_type_hints

url, values = sys.argv[1], json.loads(sys.argv[2])
headers = {"Authorization": f"Bearer {os.environ['API_TOKEN']}"}
client = import_module("shop").Client(url, headers=headers, raise_on_unexpected_status=True)
results = {}
for name, value in values.items():
    start = import_module(f"shop.api.default.start_workflow_{name}").sync
    result = import_module(f"shop.api.default.get_workflow_result_{name}").sync
    body = get_type_hints(start)["body"].from_dict({"id": name, "input": {"value": value}})
    assert start(client=client, body=body).started
    results[name] = result(name, client=client, wait="5m").to_dict()["result"]
json.dump(results, sys.stdout)
