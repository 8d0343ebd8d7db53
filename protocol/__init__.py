"""Publish the engine's interfaces as schemas, and generate the SDKs' types from those."""
