//! A value comes back equal, or is refused.

use crate::support::*;
use serde_json::value::RawValue;
use std::collections::{HashMap, HashSet};

cases!(numbers_and_maps_replay_exactly);

/// Returns why a value cannot be stored, or an empty text.
fn refusal<T: Payload>(value: T) -> String {
    testing::step((), "key").heartbeat(&value).err().map(|error| error.to_string()).unwrap_or_default()
}

/// Reads JSON as the SDK reads a recorded value.
fn read<T: Payload>(json: Value) -> Result<T, Failure> {
    Error::new("Data", "").with_data(&json).data("Data").map(Option::unwrap)
}

#[test]
fn a_value_that_would_change_is_refused() {
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Amount {
        Cents(u64),
        Euros(u64),
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct OneWay(#[serde(deserialize_with = "hundredfold")] u64);
    fn hundredfold<'de, D: serde::Deserializer<'de>>(given: D) -> Result<u64, D::Error> {
        Ok(u64::deserialize(given)? * 100)
    }

    for changed in
        [refusal(Some(None::<u8>)), refusal([Some(())]), refusal(Amount::Euros(5)), refusal(OneWay(5))]
    {
        assert_has(changed, &["another value"]);
    }
    assert_has(refusal(Some(f32::INFINITY)), &["JSON has no inf"]);
    assert_has(refusal((0..61).fold(json!(0), |inner, _| json!([inner]))), &["60 levels"]);
    assert_has(refusal(RawValue::from_string(r#""\ud800""#.into()).unwrap()), &["escape"]);
    assert_eq!(refusal((Amount::Cents(5), (0..50).collect::<HashSet<_>>(), "\"[".repeat(200), 0.1_f32)), "");
}

#[test]
fn a_nested_variant_that_would_change_is_refused() {
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Entry {
        Charge { cents: u64 },
        Refund { cents: u64 },
        Email(String),
        Phone(String),
        Yes,
        No,
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct Book {
        entries: HashMap<String, Entry>,
        #[serde(skip)]
        _cache: Option<Entry>,
    }
    use Entry::*;

    let book = |last| {
        let entries = [Charge { cents: 1 }, Email("\"Phone".into()), Yes, last];
        ('"', Book { entries: entries.map(|entry| (new_id(), entry)).into(), _cache: Some(No) })
    };
    for changed in [Refund { cents: 5 }, Phone("1".into()), No] {
        assert_has(refusal(book(changed)), &["Book", "another variant"]);
    }
    assert_eq!(refusal(book(Yes)), "");
}

#[test]
fn a_missing_field_and_a_changing_default_are_refused_but_no_unknown_key() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Price {
        cents: u64,
        note: Option<String>,
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct Keyed {
        #[serde(default = "new_id")]
        key: String,
    }

    assert_eq!(
        read::<[Price; 1]>(json!([{"cents": 5, "via": "web"}])).unwrap(),
        [Price { cents: 5, note: None }]
    );
    assert_has(read::<Price>(json!({"amount": 5})).unwrap_err(), &["missing field `cents`"]);
    assert_has(read::<Keyed>(json!({})).unwrap_err(), &["must be constant"]);
}

#[test]
fn times_and_durations_have_their_standard_forms() -> Result<()> {
    let seconds = Duration::from_secs;
    for (text, time) in [
        ("0001-01-01T00:00:00Z", UNIX_EPOCH - seconds(62_135_596_800)),
        ("1969-12-31T23:59:59.999999999Z", UNIX_EPOCH - Duration::from_nanos(1)),
        ("2000-02-29T00:00:00Z", UNIX_EPOCH + seconds(951_782_400)),
        ("9999-12-31T23:59:59Z", UNIX_EPOCH + seconds(253_402_300_799)),
    ] {
        assert_eq!((read(json!(text))?, &*Timestamp(time).to_string()), (Timestamp(time), text));
    }
    for (given, written) in
        [("P1DT1M0.5S", "PT86460.5S"), ("-P1DT1S", "-PT86401S"), ("PT-1H-1S", "-PT3601S"), ("P0D", "PT0S")]
    {
        assert_eq!(read::<IsoDuration>(json!(given))?.to_string(), written);
    }
    for bad in
        ["2100-02-29T00:00:00Z", "2030-01-01T00:00:00", "2030-13-01T00:00:00Z", "P1M", "P", "PT1S2", "ü"]
    {
        assert!(read::<Timestamp>(json!(bad)).is_err() && read::<IsoDuration>(json!(bad)).is_err(), "{bad}");
    }
    Ok(())
}

async fn numbers_and_maps_replay_exactly(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let map: HashMap<_, _> =
            ["$fusee", "$js", "a", "b", "c"].map(|key| (key.to_owned(), 0.1 + 0.2)).into();
        let value =
            (u128::MAX, i64::MIN, [map], Some(HashSet::from([1, 2, 3, 4])), vec![2, 1], Bytes(vec![0, 255]));
        let raw = ctx.step("raw", echo, &RawValue::from_string("[\n19.90]".into())?).await?;
        (ctx.step("echo", echo, &value).await? == value, raw.get().contains("19.90"))
    });
    assert_eq!(result_of(engine, script).await?, json!([true, true]));
    Ok(())
}
