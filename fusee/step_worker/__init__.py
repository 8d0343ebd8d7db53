"""The step worker of `fusee work`, which runs remote steps through the HTTP API."""
