"""Tests of payload encryption, through all layers."""
