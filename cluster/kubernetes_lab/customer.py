"""The customer and the payment service, as one program in a pod.

It reads one command from each line, and answers with one line that begins with "ok" or "failed".
"""

from __future__ import annotations

import sys

from cluster.lab.load import APP_PORT, PAYMENTS_PORT, Load, Payments, request
from cluster.lab.shell import DemoFailed, require

_SHOP = "shop"
_LARGE = "large"


class Customer:
    """Each public method is a command."""

    def __init__(self) -> None:
        self._payments = Payments(("0.0.0.0", PAYMENTS_PORT))
        self._load = Load([_SHOP])
        self._all = Load([_SHOP])

    def begin(self, kind: str) -> str:
        """Begin to place orders. During "planned" work, no request may fail."""
        self._load = Load([_SHOP], retries=kind != "planned").__enter__()
        return ""

    def end(self) -> str:
        """Stop, and check that each of those orders was paid once."""
        self._load.__exit__()
        self._load.verify(self._payments)
        self._all.accepted += self._load.accepted
        return f"{len(self._load.accepted)} orders, {len(self._load.failures)} failed requests"

    def hold(self) -> str:
        """Place an order that waits for approval, so that deploy checks have an open run."""
        self._put(_LARGE, {"product": "kettle", "quantity": 10})
        return ""

    def audit(self) -> str:
        """Approve that order, and check every order of the demo again."""
        self._put(f"{_LARGE}/approval", {"approved": True})
        self._all.accepted.append(_LARGE)
        self._all.verify(self._payments)
        return f"all {len(self._all.accepted)} accepted orders are there, each paid once"

    def _put(self, path: str, body: object) -> None:
        status, text = request(_SHOP, APP_PORT, "PUT", f"/orders/{path}", body)
        require(status < 300, f"{path}: {status} {text!r}")


def main() -> None:
    """Answer commands until the input ends."""
    customer = Customer()
    for line in sys.stdin:
        verb, *arguments = line.split()
        try:
            print("ok", getattr(customer, verb)(*arguments), flush=True)
        except (DemoFailed, OSError) as error:
            print("failed", repr(error), flush=True)


if __name__ == "__main__":
    main()
