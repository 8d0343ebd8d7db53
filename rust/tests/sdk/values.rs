//! A value comes back as from serde_json, unless that would lose data.

use crate::support::*;
use serde_json::value::RawValue;
use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

lenient_cases!(
    the_host_refuses_a_number_beyond_a_double,
    generated_values_pass_through_each_operation,
    an_unstorable_result_says_that_its_step_has_run
);
cases!(numbers_and_maps_replay_exactly, runs_are_found_by_exact_values);

/// Returns why a value cannot be stored, or an empty text.
fn refusal<T: Payload>(value: T) -> String {
    testing::step((), "key").heartbeat(&value).err().map(|error| error.to_string()).unwrap_or_default()
}

/// Reads JSON as the SDK reads a recorded value.
fn read<T: Payload>(json: Value) -> Result<T, Failure> {
    Error::new("Data", "").with_data(&json).data("Data").map(Option::unwrap)
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    #[default]
    Nothing,
    Signed(i64),
    Unsigned(u64),
    Brief {
        id: u8,
    },
    Full {
        id: u8,
        cents: Option<u8>,
    },
}

#[test]
fn a_value_that_cannot_be_read_back_or_would_lose_data_is_refused() {
    #[derive(Debug, Serialize, Deserialize)]
    struct OneWay {
        #[serde(rename(serialize = "amount"))]
        cents: u64,
    }

    assert_has(refusal(OneWay { cents: 5 }), &["cannot read what it writes"]);
    assert_has(refusal([Untagged::Full { id: 1, cents: Some(5) }]), &["fewer fields"]);
    assert_has(refusal(HashMap::from([((1, 2), 3)])), &["key must be a string"]);
    assert_has(refusal(Some(f32::INFINITY)), &["JSON has no inf"]);
    assert_has(refusal((0..61).fold(json!(0), |inner, _| json!([inner]))), &["60 levels"]);
    let beside_others = |inner, _| json!([{}, {}, {"next": inner}]);
    assert_has(refusal(json!([(0..30).fold(json!(0), beside_others)])), &["60 levels"]);
    assert_has(refusal(RawValue::from_string(r#""\ud800""#.into()).unwrap()), &["escape"]);
    assert_eq!(refusal("\"[".repeat(200)), "");
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Generated {
    Numbers(i128, u64, f32, f64),
    Nulls(Option<Option<u8>>, Option<()>, Option<Value>),
    Untagged([Untagged; 2]),
    Row {
        #[serde(deserialize_with = "lowercase")]
        email: String,
        #[serde(skip)]
        cache: Untagged,
        #[serde(skip_deserializing)]
        computed: u64,
        #[serde(flatten)]
        rest: HashMap<String, Value>,
    },
    Set(HashSet<String>),
    List(Vec<Option<Generated>>),
    Map(HashMap<u64, Generated>),
}

fn lowercase<'de, D: serde::Deserializer<'de>>(given: D) -> Result<String, D::Error> {
    Ok(String::deserialize(given)?.to_lowercase())
}

fn generate(seed: u64, depth: u64) -> Generated {
    let draw = |index: u64| BuildHasherDefault::<DefaultHasher>::new().hash_one((seed, index));
    let text = |index| ["", "Null", "$fusee", "É😀\n\0", "\"[\\ud800"][draw(index) as usize % 5].to_owned();
    let (is_set, parts) = (|index| draw(index) % 3 > 0, 10..10 + draw(9) % 4);
    match if depth == 0 { draw(0) % 5 } else { 5 + draw(0) % 2 } {
        0 => Generated::Numbers(
            -i128::from(draw(1)) << 60,
            draw(2),
            1.0 / draw(3) as f32,
            f64::from_bits(draw(4) >> 2),
        ),
        1 => Generated::Nulls(
            is_set(1).then(|| is_set(2).then_some(1)),
            is_set(3).then_some(()),
            is_set(4).then_some(Value::Null),
        ),
        2 => Generated::Untagged([Untagged::Unsigned(draw(1)), Untagged::Full { id: 1, cents: None }]),
        3 => Generated::Row {
            email: text(1),
            cache: Untagged::Signed(1),
            computed: draw(2),
            rest: [(text(3), json!([draw(4)]))].into(),
        },
        4 => Generated::Set(parts.map(text).collect()),
        5 => Generated::List(
            parts.map(|index| is_set(index).then(|| generate(draw(index), depth - 1))).collect(),
        ),
        _ => Generated::Map(parts.map(|index| (draw(index), generate(draw(index), depth - 1))).collect()),
    }
}

fn from_serde_json<T: Payload>(value: &T) -> T {
    serde_json::from_str(&serde_json::to_string(value).unwrap()).unwrap()
}

#[test]
fn generated_values_come_back_as_from_serde_json() {
    for seed in 0..1000 {
        let value = generate(seed, seed % 4);
        let stored = Error::new("Data", "").with_data(&value);
        assert_eq!(stored.data("Data").ok(), Some(Some(from_serde_json(&value))), "seed {seed}: {stored}");
    }
}

async fn generated_values_pass_through_each_operation(engine: &TestEngine) -> Result<()> {
    const VALUES: Signal<Vec<Generated>> = Signal::new("values");
    const REMOTE: RemoteStep<Vec<Generated>, Vec<Generated>> = RemoteStep::new("rust", "remote");
    let values = || (0..30).map(|seed| generate(seed, seed % 2)).collect::<Vec<_>>();
    engine.stub("remote", echo::<Vec<Generated>>);
    let script = script!(|ctx, round| match round {
        0 => {
            let child = ctx.child(SCRIPT, &(ctx.info().id + "+child"), &1);
            child.signal(VALUES, &values()).await?;
            let loaded = ctx.step("load", move |_, ()| async move { Ok(values()) }, &()).await?;
            child.await? == true
                && [loaded, ctx.remote(REMOTE, &values()).await?]
                    .iter()
                    .all(|got| *got == from_serde_json(&values()))
        }
        1 => {
            hours(ctx, 1).await?;
            ctx.continue_as_new(SCRIPT, &2).await? == true
        }
        _ => ctx.wait_for(VALUES).await? == from_serde_json(&values()),
    });
    assert_eq!(result_of(engine, script).await?, true);
    Ok(())
}

async fn the_host_refuses_a_number_beyond_a_double(engine: &TestEngine) -> Result<()> {
    fn huge() -> Box<RawValue> {
        RawValue::from_string(r#"["\\",1E+400]"#.into()).unwrap()
    }
    let script = script!(|ctx| {
        let errors = [
            ctx.step("input", async |_, _| Ok(()), &huge()).await.err(),
            ctx.step("result", async |_, ()| Ok(huge()), &()).await.err(),
        ];
        errors.map(|error| error.is_some_and(|error| error.is(kind::DECODE)))
    });
    assert_eq!(start(engine, script).await?.result().await?, json!([true, true]));
    Ok(())
}

async fn an_unstorable_result_says_that_its_step_has_run(engine: &TestEngine) -> Result<()> {
    #[derive(Debug, Deserialize)]
    struct Panicking;
    impl Serialize for Panicking {
        fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
            panic!("a bug")
        }
    }
    let script = script!(|ctx| {
        let errors = [
            ctx.step("pay", async |_, ()| Ok(f64::NAN), &()).attempts(3).await.err(),
            ctx.step("pay", async |_, ()| Ok(Panicking), &()).attempts(3).await.err(),
            ctx.step("pay", async |_, ()| Ok("a".repeat(4 << 20)), &()).attempts(3).await.err(),
            ctx.step("pay", async |step, ()| step.heartbeat(&f64::NAN), &()).await.err(),
        ];
        errors.map(|error| error.filter(|error| error.is(kind::PAYLOAD)).map(|error| error.to_string()))
    });
    let run = start(engine, script).await?;
    let errors = run.result().await?;
    for (index, reason) in ["NaN", "a bug", "bytes"].into_iter().enumerate() {
        assert_has(&errors[index], &["step 'pay' has run, but its result cannot be stored: ", reason]);
    }
    assert!(!errors[3].as_str().unwrap().contains("has run"), "the function itself has failed");
    assert_eq!(engine.calls::<()>("pay").await.len(), 4);
    assert!(!log_lines(|line| line.contains("code=unstorable-result")).is_empty());
    Ok(())
}

#[tokio::test]
async fn strict_holds_an_unstorable_result_until_the_step_runs_again() -> Result<()> {
    const PAY: RemoteStep<(), f64> = RemoteStep::new("rust", "pay");
    static KEYS: Mutex<Vec<String>> = Mutex::new(Vec::new());
    /// Returns NaN at the first call with a key.
    async fn pay(step: Step, (): ()) -> Result<f64> {
        let mut keys = KEYS.lock().unwrap();
        let is_fixed = keys.iter().any(|key| key == step.key());
        keys.push(step.key().into());
        Ok(if is_fixed { 1.5 } else { f64::NAN })
    }
    let (dir, address) = (TempDir::new(), free_address());
    let mut server = fusee(&["server", "--dir", &dir.0, "--log-level", "warning"]).spawn()?;
    let _server = OnDrop(move || _ = (server.kill(), server.wait()));
    let config = config().dir(format!("fusee+unix://{}/server.sock", dir.0));
    let engine = Engine::open(config.setting("api", &*address)).await?;
    let scripts: [Script; 2] =
        [script!(|ctx| ctx.step("pay", pay, &()).await.ok()), script!(|ctx| ctx.remote(PAY, &()).await.ok())];
    let checks = async {
        for script in scripts {
            let run = start(&engine, script).await.unwrap();
            assert_has(held_text(&run).await, &["has run", "NaN", "unstorable-result"]);
            run.retry().await.unwrap();
            assert_eq!(run.result().await.unwrap(), 1.5);
        }
    };
    StepWorker::new().url(&format!("http://{address}")).step(PAY, pay).run(checks).await?;
    assert_eq!(KEYS.lock().unwrap().len(), 4);
    Ok(engine.close().await?)
}

async fn runs_are_found_by_exact_values(engine: &TestEngine) -> Result<()> {
    let wanted =
        || [("customer", "o'n & 100% é".into()), ("due", UNIX_EPOCH.into()), ("tags", vec!["a"].into())];
    result_of(engine, script!(|_| ())).await?;
    assert_eq!(engine.count_matching("", &wanted()).await?, 0);
    let run = start(engine, script!(|ctx| ctx.set_search(wanted()))).await?;
    run.result().await?;

    assert_eq!(engine.count_matching("", &wanted()).await?, 1);
    assert_eq!(engine.count_matching("status = 'running'", &wanted()).await?, 0);
    let mut found = engine.list_matching("", &wanted());
    assert_eq!(found.next().await?.unwrap().id, run.id());
    assert!(found.next().await?.is_none());
    Ok(())
}

#[test]
fn the_manuals_converter_reads_and_writes_the_floats_of_python() {
    for json in [
        json!({"mean": "NaN"}),
        json!({"mean": "Infinity"}),
        json!({"mean": "-Infinity"}),
        json!({"mean": 0.5}),
    ] {
        let score: crate::manual::Score = read(json.clone()).unwrap();
        assert_eq!((json!(score), refusal(score)), (json, String::new()));
    }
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

thread_local! {
    static COUNTER: Cell<u64> = const { Cell::new(0) };
    static WRITES: Cell<u64> = const { Cell::new(0) };
}

/// A default that differs in each reading.
fn next_count() -> u64 {
    COUNTER.replace(COUNTER.get() + 1)
}

fn counting_writes<S: serde::Serializer>(seed: &u64, out: S) -> Result<S::Ok, S::Error> {
    WRITES.set(WRITES.get() + 1);
    out.serialize_u64(*seed)
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Defaulted {
    Constant,
    Omitted {
        #[serde(default = "next_count", skip_serializing_if = "is_even")]
        count: u64,
    },
    Ignored {
        #[serde(default = "next_count", skip_deserializing)]
        count: u64,
    },
}

fn is_even(count: &u64) -> bool {
    count.is_multiple_of(2)
}

/// The SDK knows nothing about the texts of the twin that the test never writes.
#[derive(Debug, Serialize, Deserialize)]
struct Twin<const IS_WRITTEN: bool> {
    #[serde(serialize_with = "counting_writes")]
    seed: u64,
    generated: Generated,
    defaulted: Defaulted,
}

#[test]
fn a_text_that_the_sdk_has_just_written_reads_like_any_other() {
    /// Returns the outcome, and how often the SDK has written the value again.
    fn read_twin<const IS_WRITTEN: bool>(stored: &Error) -> (Option<(Generated, Defaulted)>, u64) {
        COUNTER.set(11);
        WRITES.set(0);
        let twin = stored.data::<Twin<IS_WRITTEN>>("Data").ok().flatten();
        (twin.map(|twin| (twin.generated, twin.defaulted)), WRITES.get())
    }

    let (mut spared, mut refused) = (0, 0);
    for seed in 0..3000 {
        let count = seed / 3 % 4;
        let defaulted = match seed % 3 {
            0 => Defaulted::Constant,
            1 => Defaulted::Omitted { count },
            _ => Defaulted::Ignored { count },
        };
        COUNTER.set(1 + seed / 36 % 2); // By chance, the copy may have the same text.
        let value = Twin::<true> { seed, generated: generate(seed, seed / 12 % 3), defaulted };
        let stored = Error::new("Data", "").with_data(&value);
        let ((short, writes), (general, _)) = (read_twin::<true>(&stored), read_twin::<false>(&stored));
        assert_eq!(short, general, "seed {seed}: {value:?}");
        spared += u32::from(writes == 0);
        refused += u32::from(general.is_none());
    }
    assert!(spared > 100 && refused > 100, "{spared} were spared a writing, and {refused} were refused");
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
