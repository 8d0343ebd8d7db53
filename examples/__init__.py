"""Example programs that use Fusee as an application would."""
