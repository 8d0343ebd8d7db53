DESCRIPTION = "A relay deletes rows as it takes them, before the engine has them (DB-5)."
MODULE = "fusee.integrations.outbox"
FRAGMENT = "        rows = {row[0]: Row(*row) for row in leased.rows}"
INSTEAD = (
    "            await connection.execute(_with_ids(_DELETE, batch.ids), lease=lease)\n" + FRAGMENT
)
LEVEL = "database"
SCENARIO = "an_order_is_booked_once"
