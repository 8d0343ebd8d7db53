"""Small steps that several pages call. Each prints the effect that a real one would have."""


async def charge(cents: int) -> str:
    print("charging", cents)
    return f"payment-{cents}"


async def refund(payment: str) -> None:
    print("refunding", payment)


async def reserve(item: str) -> None:
    print("reserving", item)


async def release(item: str) -> None:
    print("releasing", item)


async def ship(item: str) -> str:
    if item == "piano":
        raise ValueError("too heavy")
    return f"shipped {item}"


async def price(item: str) -> int:
    return 100 * len(item)


async def notify(text: str) -> None:
    print(text)
