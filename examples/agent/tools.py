"""The agent's tools. Each call is a step, so a call that has finished never runs again."""

import sqlite3
from contextlib import closing

from agents import function_tool

import fusee

REFUNDS_FILE = "refunds.db"
ORDERS = {
    1042: "a glass teapot for $48, delivered 3 days ago",
    1043: "two mugs for $26, delivered yesterday",
}


@function_tool
async def look_up_order(order: int) -> str:
    """Return what an order contains, and when it arrived."""
    return ORDERS.get(order, "no such order")


@function_tool
async def read_refund_policy() -> str:
    """Return the shop's rules for refunds."""
    return "damaged goods are refunded in full within 30 days"


@function_tool(needs_approval=True)
def refund_order(order: int) -> str:
    """Refund an order in full."""
    if order not in ORDERS:
        return "no such order"
    # A call that was interrupted runs again with the same key, and finds its own refund.
    key = fusee.current_step().key
    with closing(sqlite3.connect(REFUNDS_FILE)) as db, db:
        db.execute("CREATE TABLE IF NOT EXISTS refunds (order_id INTEGER PRIMARY KEY, key TEXT)")
        db.execute("INSERT OR IGNORE INTO refunds VALUES (?, ?)", (order, key))
        (paid_by,) = db.execute("SELECT key FROM refunds WHERE order_id = ?", (order,)).fetchone()
    return "refunded" if paid_by == key else "this order was refunded before"
