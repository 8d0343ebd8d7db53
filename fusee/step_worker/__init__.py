"""Step workers: `fusee work`, which polls the HTTP API, and the pools that an engine serves."""
