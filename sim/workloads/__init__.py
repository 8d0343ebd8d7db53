"""The simulated applications, and the clients that call them."""
