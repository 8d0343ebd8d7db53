"""A step may return the answer of a cloud client. A server on loopback stands in for S3."""

import os
import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, HTTPServer

import botocore.session
from botocore.config import Config

from tests.values.test_ordinary_values import stored

LISTING = b"""<ListBucketResult><Name>invoices</Name><IsTruncated>false</IsTruncated><Contents>
<Key>7.pdf</Key><LastModified>2026-06-01T12:00:00.000Z</LastModified><Size>9900000000</Size>
</Contents></ListBucketResult>"""


class Bucket(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(LISTING)


def test_an_answer_of_botocore_arrives_equal(monkeypatch):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("AWS_CSM_ENABLED", "false")
    for name in ("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"):
        monkeypatch.setenv(name, os.devnull)
    with HTTPServer(("127.0.0.1", 0), Bucket) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        client = botocore.session.Session().create_client(
            "s3",
            endpoint_url=f"http://127.0.0.1:{server.server_port}",
            region_name="us-east-1",
            aws_access_key_id="dummy",
            aws_secret_access_key="dummy",
            config=Config(proxies={}, s3={"addressing_style": "path"}),
        )
        with closing(client):
            answer = client.list_objects_v2(Bucket="invoices")

    live, _ = stored(dict, answer, is_result=True)

    assert (live, live["Contents"][0]["Size"]) == (answer, 9_900_000_000)
