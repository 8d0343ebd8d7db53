"""Run real groups and servers through faults, and check their history with Porcupine."""
