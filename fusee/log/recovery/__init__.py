"""Scan a log when it is opened, and classify any damage."""
