"""The names under which journals have an error class that has since moved."""

_classes: dict[str, type[Exception]] = {}
"""By old name, with a dot in place of the colon."""


def alias_error(old_name: str, cls: type[Exception]) -> None:
    """Give the errors that journals have under an old name to the class that has replaced it.

        fusee.alias_error("shop.payments.Declined", shop.errors.Declined)

    Call it when the workflow's module is imported, and keep it while such runs are open.

    Args:
        old_name: The earlier module and name of the class, as "pkg.Name" or "pkg:Name".
        cls: The present class. A second call for the same name replaces the first.

    Raises:
        TypeError: If `old_name` is not a string, or `cls` is not a subclass of `Exception`.
        ValueError: If `old_name` lacks its module, or is in `builtins` or `fusee`.
    """
    name: object = old_name
    given: object = cls
    if not (isinstance(name, str) and isinstance(given, type) and issubclass(given, Exception)):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError('alias_error takes a name and a class, as in ("shop.Declined", Declined)')
    key = old_name.replace(":", ".")
    package, _, rest = key.partition(".")
    if not (package and rest) or package in ("builtins", "fusee"):
        raise ValueError(
            f"alias_error({old_name!r}): give the module and the name of a class of the application"
            ' or a library, as in "shop.payments.Declined"'
        )
    _classes[key] = cls


def aliased_class(name: str) -> type[Exception] | None:
    """Return the class that has replaced a recorded one, if any has."""
    return _classes.get(name.replace(":", ".")) if _classes else None
