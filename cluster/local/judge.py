"""Compare the customers' ledger with the payment service's log, without asking a replica.

The payment service is a separate process whose log shows which calls left the group. The ledger
shows what the group acknowledged.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from examples.checkout.proofs import Proof, charged_twice, two_inputs, unfinished
from examples.checkout.shop import Receipt

if TYPE_CHECKING:
    from collections.abc import Sequence

    from cluster.local.load import Ledger
    from examples.checkout.proofs import Call


def prove(ledger: Ledger, calls: Sequence[Call]) -> list[Proof]:
    """Check each guarantee, and return the violations found."""
    promised = sorted(ledger.acknowledged)
    theirs = [call for call in calls if call.order in ledger.acknowledged]
    strangers = sorted({call.order for call in calls} - ledger.placed)
    keys = len({call.key for call in calls})
    lost = unfinished(promised, theirs)
    return [
        Proof("every acknowledged order finished", f"{len(promised):,} orders", lost),
        Proof("no key saw two inputs", f"{keys:,} keys", two_inputs(calls)),
        Proof("no order charged twice", f"{len(promised):,} orders", charged_twice(calls)),
        Proof("every receipt is true", f"{len(ledger.receipts):,} receipts", untrue(ledger, calls)),
        Proof("nothing else happened", f"{len(calls):,} calls", strangers + ledger.troubles),
    ]


def untrue(ledger: Ledger, calls: Sequence[Call]) -> list[str]:
    """Report receipts whose IDs or outcome do not match the payment service's log."""
    done = {(call.order, call.id): call.kind for call in calls if call.took_effect}
    found: list[str] = []
    for order, told in ledger.receipts.items():
        try:
            receipt = msgspec.convert(told, Receipt)
        except msgspec.ValidationError as error:
            found.append(f"{order}: the answer {told} is not a receipt: {error}")
            continue
        charge = done.get((order, receipt.charge))
        settlement = done.get((order, receipt.settlement))
        if (charge, settlement) != ("charge", "capture" if receipt.shipped else "refund"):
            found.append(
                f"{order}: the receipt is {told}, but the log has {charge} and {settlement}"
            )
    return found
