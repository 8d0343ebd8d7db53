DESCRIPTION = "Retention deletes a closed run whose outbox still has messages (OB-4)."
MODULE = "fusee.store.rows"
FRAGMENT = '"AND +awake = 0 "'
INSTEAD = '""'
LEVEL = "store"
SCENARIO = "runs_with_messages_are_kept"
