"""Call the Kubernetes API with a pod's service account, because an image may have no kubectl."""

import http.client
import json
import os
import ssl
from contextlib import closing
from pathlib import Path
from typing import Any

from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.output import visible

_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_TIMEOUT_S = 20
_RETRY_AFTER_S_MAX = 60
_QUOTED_CHARS_MAX = 300


class ApiFailed(Exception):
    """The API server has refused a request, or has not answered."""

    def __init__(self, text: str, retry_after_s: float = 0.0) -> None:
        super().__init__(text)
        self.retry_after_s = retry_after_s
        """How long the API server has asked its client to wait."""


class Api:
    """The objects in the namespace of this pod."""

    def __init__(self) -> None:
        try:
            self._host = os.environ["KUBERNETES_SERVICE_HOST"]
            self._port = int(os.environ["KUBERNETES_SERVICE_PORT"])
            self._namespace = (_ACCOUNT / "namespace").read_text().strip()
        except KeyError, OSError:
            text = (
                "this command runs only in the pods of the Helm chart; see docs/run/kubernetes.md"
            )
            raise CommandFailed(ExitCode.USAGE, text) from None
        # Unlike the default context, this accepts the authority of an older
        # cluster, which has no key identifier.
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._tls.load_verify_locations(_ACCOUNT / "ca.crt")

    def call(self, method: str, path: str, body: object = None) -> Any:
        """Return the answer for a path such as "pods/shop-0", or None if nothing is there.

        PATCH is a server-side apply. Raises `ApiFailed`.
        """
        group = "apis/apps" if path.startswith(("statefulsets", "deployments")) else "api"
        url, form = f"/{group}/v1/namespaces/{self._namespace}/{path}", "json"
        if method == "PATCH":
            url, form = f"{url}?fieldManager=fusee&force=true", "apply-patch+yaml"
        token = (_ACCOUNT / "token").read_text().strip()  # The kubelet renews it.
        headers = {"Authorization": f"Bearer {token}", "Content-Type": f"application/{form}"}
        connection = http.client.HTTPSConnection(
            self._host, self._port, timeout=_TIMEOUT_S, context=self._tls
        )
        try:
            with closing(connection):
                connection.request(method, url, None if body is None else json.dumps(body), headers)
                return read_answer(connection.getresponse(), f"{method} {path}")
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise ApiFailed(f"the Kubernetes API does not answer: {error}") from None


def read_answer(response: http.client.HTTPResponse, request: str) -> Any:
    """Return the JSON of a response, or None for a 404. Raises `ApiFailed` for a refusal.

    The status comes first, because an overloaded API server or a proxy refuses in plain text.
    """
    if response.status == http.HTTPStatus.NOT_FOUND:
        return None
    if response.status < http.HTTPStatus.MULTIPLE_CHOICES:
        return json.load(response)
    text = response.read().decode(errors="replace")
    try:
        reason = json.loads(text)["message"]
    except ValueError, KeyError, TypeError:
        reason = f"{response.status} {visible(text.strip()[:_QUOTED_CHARS_MAX])}"
    asked = response.getheader("Retry-After", "").strip()
    retry_after_s = min(int(asked), _RETRY_AFTER_S_MAX) if asked.isdecimal() else 0
    raise ApiFailed(f"Kubernetes refuses {request}: {reason}", retry_after_s)
