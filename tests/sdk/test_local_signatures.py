"""Local step functions with the same code share a signature only if their parameters are equal."""

from decimal import Decimal

import fusee
from fusee.sdk.step import spec_of


def result_of(function):
    return spec_of(function).result.decode(b'"1.50"')


def test_a_function_that_each_call_defines_has_one_signature():
    def make(factor):
        def scale(items: list[int]) -> list[int]:
            return [factor * item for item in items]

        return scale

    first, second = spec_of(make(2)), spec_of(make(3))
    assert first.signature is second.signature
    assert [first.target([1]), second.target([1])] == [[2], [3]]


def test_an_annotation_may_be_a_local_variable():
    def make(kind):
        def read() -> kind: ...

        return read

    assert [result_of(make(kind)) for kind in (str, Decimal)] == ["1.50", Decimal("1.50")]


def test_a_factory_may_set_the_annotations():
    def make(kind):
        def read() -> str: ...

        read.__annotations__["return"] = kind
        return read

    assert [result_of(make(kind)) for kind in (str, Decimal)] == ["1.50", Decimal("1.50")]


def test_equal_code_resolves_its_annotations_in_its_own_module():
    source = "def make():\n def read() -> 'Kind': ...\n return read"
    modules = [{"Kind": str}, {"Kind": Decimal}]
    for module in modules:
        exec(source, module)
    assert [result_of(module["make"]()) for module in modules] == ["1.50", Decimal("1.50")]


def test_each_function_keeps_its_defaults():
    functions = [lambda number=number: number for number in (1, 2)]
    assert [spec_of(one).signature.parameters[0][2] for one in functions] == [1, 2]


def test_a_type_that_is_registered_later_reaches_the_next_function():
    class Money:
        pass

    def make():
        def pay(money: int) -> None: ...

        pay.__annotations__["money"] = Money
        return spec_of(pay).signature

    make()
    fusee.register_type(Money, encode=lambda _: "1.50", decode=lambda _: Money())
    assert make().encode_call([Money()], {}) == b'{"money":"1.50"}'
