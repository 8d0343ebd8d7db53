DESCRIPTION = "Groups that share a ticket are appended as plaintext (EN-4)."
MODULE = "fusee.engine.core"
FRAGMENT = """\
                if self.encryption.encrypts
                else encode_records(records)
"""
INSTEAD = """\
                if False
                else encode_records(records)
"""
LEVEL = "model"
SCENARIO = "encryption_leaves_no_plaintext"
