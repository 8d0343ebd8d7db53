"""The zone of a time passes between a program's tag and Python's (the feature `zones`)."""

from datetime import datetime
from zoneinfo import ZoneInfo

from msgspec import Raw

from fusee.host.codecs import Codecs
from fusee.values.codec.payload import codec_for

OF_PROGRAM = b'{"at":{"$zone":["2027-03-27T09:00:00+01:00",{"zone":"Europe/Berlin"}]}}'
ZONED = Codecs.of(["plain_values", "zones"]).value
PYTHON = codec_for(dict[str, datetime], where="the value")


def test_python_and_the_program_read_each_others_zones():
    value = PYTHON.decode(ZONED.encode(Raw(OF_PROGRAM)))

    assert value["at"].tzinfo == ZoneInfo("Europe/Berlin")
    assert bytes(ZONED.decode(PYTHON.encode(value))) == OF_PROGRAM


def test_a_program_without_the_feature_gets_the_text():
    read = Codecs.of(["plain_values"]).value.decode(ZONED.encode(Raw(OF_PROGRAM)))

    assert bytes(read) == b'{"at":"2027-03-27T09:00:00+01:00"}'


def test_data_that_looks_like_pythons_tag_stays_data_beside_a_zone():
    lookalike = b'{"$fusee":["exact","2027-03-27T09:00:00+01:00",{"zone":"Europe/Paris"}]}'
    value = b"[%b,%b]" % (lookalike, OF_PROGRAM)

    assert bytes(ZONED.decode(ZONED.encode(Raw(value)))) == value
