"""The pools level: steps in served pools."""
