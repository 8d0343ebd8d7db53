"""Deploys of good and bad builds with the deploy check, in groups and on servers."""
