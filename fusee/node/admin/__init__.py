"""Handle operators' requests on the node's thread."""
