//! A value whose copy differs from it gives the diagnostic `lossy-value`, and no other value does.

use crate::support::*;
use std::collections::{HashMap, HashSet};

lenient_cases!(a_loss_is_logged_once_and_the_run_goes_on);

macro_rules! payloads {
    ($($item:item)+) => {$(#[derive(Clone, Debug, Serialize, Deserialize)] $item)+};
}

payloads! {
    #[derive(PartialEq, Eq, Hash)]
    #[serde(untagged)]
    enum Entry { Charge(u32), Refund(u32), Note(String), Unknown, Absent }

    #[serde(untagged)]
    enum Transfer { In { cents: u32 }, Out { cents: u32 } }

    enum External { Book(Entry), Move { entry: Entry }, Pair(u8, Entry) }

    #[serde(tag = "type", rename_all = "snake_case")]
    enum Internal { BookIt { entry: Entry }, Move(Transfer) }

    #[serde(tag = "type", content = "data")]
    enum Adjacent { Book(Vec<Entry>) }

    #[serde(rename_all = "camelCase")]
    struct Ledger<T> {
        owner_name: String,
        last_entry: T,
        #[serde(skip, default = "charge")]
        #[expect(dead_code)]
        cached: Entry,
        #[serde(skip_deserializing, default = "charge")]
        computed: Entry,
    }
}

fn charge() -> Entry {
    Entry::Charge(7)
}

fn ledger<T>(last_entry: T) -> Ledger<T> {
    Ledger {
        owner_name: "secret ({\"'".into(),
        last_entry,
        cached: Entry::Refund(7),
        computed: Entry::Refund(7),
    }
}

/// Returns the text of a value's first loss, or an empty text.
async fn loss<T: Payload>(engine: &Engine, value: T) -> String {
    let refusal = engine.get(SCRIPT, "nobody").signal(Signal::new("any"), &value).await.unwrap_err();
    let text = if refusal.is(kind::RUN_NOT_FOUND) { String::new() } else { refusal.to_string() };
    assert!(!text.contains("secret"), "{text}");
    text
}

#[tokio::test]
async fn each_kind_of_loss_is_named_with_its_field() -> Result<()> {
    payloads! {
        struct Renamed {
            #[serde(rename = "n", skip_serializing_if = "Option::is_none")]
            note: Option<u8>,
            #[serde(rename = "e")]
            entry: Entry,
        }
        struct Flat { id: u8, #[serde(flatten)] transfer: Transfer }
        #[serde(transparent)]
        struct Thin { entry: Entry }
        enum Open { Known, #[serde(untagged)] Other(String) }
        #[serde(untagged)]
        enum Lenient { Number(u8), Any(Value) }
        struct OneWay { #[serde(default, rename(deserialize = "amount"))] cents: u64 }
    }
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Redacted {
        First(u8),
        Second(u8),
    }
    impl std::fmt::Debug for Redacted {
        fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
            f.write_str("hidden")
        }
    }
    let (engine, refund, out) =
        (&Engine::open(config()).await?, || Entry::Refund(5), || Transfer::Out { cents: 5 });
    let many: HashMap<_, _> = (0..20).map(|key| (key, if key == 9 { refund() } else { charge() })).collect();

    assert_eq!(loss(engine, Entry::Charge(5)).await, "", "it has the text of the next value");
    for text in [
        loss(engine, refund()).await,
        loss(engine, vec![None, Some(charge()), Some(refund())]).await,
        loss(engine, many).await,
        loss(engine, HashSet::from([charge(), refund()])).await,
        loss(engine, External::Book(refund())).await,
        loss(engine, External::Move { entry: refund() }).await,
        loss(engine, External::Pair(1, refund())).await,
        loss(engine, Internal::BookIt { entry: refund() }).await,
        loss(engine, Adjacent::Book(vec![refund()])).await,
        loss(engine, Renamed { note: None, entry: refund() }).await,
        loss(engine, [Thin { entry: refund() }]).await,
    ] {
        assert_has(
            text,
            &["`Refund` would come back as `Charge`", "remove #[serde(untagged)]", "[lossy-value]"],
        );
    }
    for text in [
        loss(engine, [out()]).await,
        loss(engine, Flat { id: 1, transfer: out() }).await,
        loss(engine, Internal::Move(out())).await,
    ] {
        assert_has(text, &["`Out` would come back as `In`"]);
    }
    assert_has(
        loss(engine, ledger(Box::new(refund()))).await,
        &["the field `last_entry` of", "Ledger", "`Refund`"],
    );
    assert_has(loss(engine, [Entry::Absent]).await, &["`Absent` would come back as `Unknown`"]);
    assert_has(loss(engine, [Open::Other("Known".into())]).await, &["the variant `Other`"]);
    assert_has(loss(engine, [Lenient::Any(json!(1))]).await, &["the variant `Any`"]);
    assert_has(loss(engine, Redacted::Second(1)).await, &["Redacted", "another variant"]);
    assert_eq!(loss(engine, ledger(None::<Option<u8>>)).await, "");
    assert_has(loss(engine, ledger(Some(None::<u8>))).await, &["last_entry", "would come back as `None`"]);
    assert_has(loss(engine, Some(())).await, &["would come back as `None`"]);
    assert_eq!(loss(engine, [OneWay { cents: 0 }]).await, "");
    assert_has(loss(engine, [OneWay { cents: 5 }]).await, &["written as \"cents\" but read as \"amount\""]);
    Ok(engine.close().await?)
}

#[tokio::test]
async fn excluded_fields_and_own_encodings_are_no_loss() -> Result<()> {
    fn hide<S: serde::Serializer>(_: &Option<String>, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_none()
    }
    payloads! {
        #[serde(from = "String", into = "String")]
        enum Text { Short(String), Long(String) }
        struct Account {
            #[serde(skip_deserializing)]
            id: u8,
            #[serde(skip_serializing, default)]
            #[expect(dead_code)]
            pin: u8,
            #[serde(serialize_with = "hide")]
            password: Option<String>,
        }
    }
    impl From<String> for Text {
        fn from(text: String) -> Self {
            Self::Long(text)
        }
    }
    impl From<Text> for String {
        fn from((Text::Short(text) | Text::Long(text)): Text) -> Self {
            text
        }
    }
    #[derive(Debug, Default, Serialize, Deserialize)]
    struct Cyclic(#[serde(skip)] std::sync::OnceLock<&'static Cyclic>, u8);
    let cyclic = &*Box::leak(Box::new(Cyclic::default()));
    cyclic.0.get_or_init(|| cyclic);
    let engine = &Engine::open(config()).await?;
    let many: HashMap<_, _> = (0..20).map(|key| (key, ledger(Entry::Note("Refund(5), }".into())))).collect();

    for text in [
        loss(engine, ledger(charge())).await,
        loss(engine, many).await,
        loss(engine, (charge(), Text::Short("a".into()))).await,
        loss(engine, (charge(), Account { id: 1, pin: 2, password: Some("a".into()) })).await,
        loss(engine, (charge(), Some(Value::Null), Some([None::<u8>]))).await,
        loss(engine, (charge(), Cyclic(cyclic.0.clone(), 1))).await,
    ] {
        assert_eq!(text, "");
    }
    Ok(engine.close().await?)
}

async fn a_loss_is_logged_once_and_the_run_goes_on(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let mut copies = Vec::new();
        for _ in 0..2 {
            copies.push(ctx.step("decide", async |_, ()| Ok([[Entry::Refund(5)]]), &()).await?);
        }
        format!("{copies:?}")
    });

    assert_eq!(result_of(engine, script).await?, "[[[Charge(5)]], [[Charge(5)]]]");
    assert_eq!(
        log_lines(|line| line.contains("Entry; 1]; 1]") && line.ends_with("code=lossy-value")).len(),
        1
    );
    Ok(())
}

#[tokio::test]
async fn as_an_error_a_loss_holds_its_run_wherever_it_is_stored_and_after_each_retry() -> Result<()> {
    const REFUND: Entry = Entry::Refund(5);
    const ENTRIES: Stream<Entry> = Stream::new("entries");
    const BOOK: Workflow<Entry, Entry> = Workflow::new("book");
    const NEXT: Workflow<Entry, ()> = Workflow::new("script");
    let scripts: [Script; 10] = [
        script!(|ctx| ctx.step("input", echo, &REFUND).await.is_ok()),
        script!(|ctx| ctx.step("result", async |_, ()| Ok(REFUND), &()).await.is_ok()),
        script!(|ctx| ctx
            .step("item", async |step, ()| step.write(ENTRIES, &REFUND).await, &())
            .await
            .is_ok()),
        script!(|ctx| ctx.step("details", async |step, ()| step.heartbeat(&REFUND), &()).await.is_ok()),
        script!(|ctx| fail_with(ctx, || Err(Error::new("Late", "").with_data(&REFUND))).await.is_ok()),
        script!(|ctx| ctx.child(BOOK, "child", &REFUND).await.is_ok()),
        script!(|ctx| ctx.signal("other", Signal::new("entry"), &REFUND).await.is_ok()),
        script!(|ctx| (mark(ctx, "a").await?, ctx.continue_as_new(NEXT, &REFUND).await?)),
        script!(|ctx| (ctx.write(ENTRIES, &REFUND), sold_out::<()>()?)),
        script!(|ctx| {
            ctx.on_update(Update::<(), Entry>::new("ask"), async |()| Ok(REFUND));
            hours(ctx, 1).await?
        }),
    ];
    let (dir, mut runs) = (TempDir::new(), Vec::new());
    let kept = |config: Config| config.dir(&dir.0).workflow(BOOK.define(async |_, _| Ok(REFUND)));
    let engine = Engine::open(kept(config())).await?;
    for script in scripts {
        runs.push(start(&engine, script).await?);
    }
    let update = tokio::spawn(runs[9].update(Update::<(), Entry>::new("ask"), &()).into_future());
    runs.push(engine.get(SCRIPT, engine.start(BOOK, "result", &charge()).await?.id()));

    assert_is(engine.start(BOOK, "input", &REFUND).await, &[kind::ENCODE]);
    for run in &runs {
        assert_has(held_text(run).await, &["`Refund`", "lossy-value"]);
    }
    update.abort();
    runs.remove(9); // Its update is discarded with the turn.
    for run in &runs {
        run.retry().await?;
        assert_has(held_text(run).await, &["lossy-value"]);
    }
    engine.close().await?;
    let engine = Engine::open(kept(config())).await?;
    for run in &runs {
        assert_has(held_text(&engine.get(SCRIPT, run.id())).await, &["lossy-value"]);
    }
    engine.close().await?;
    let engine = Engine::open(kept(config().diagnostic("lossy-value", Action::Warn))).await?;
    assert_eq!(engine.get(SCRIPT, runs[1].id()).result().await?, true);
    Ok(engine.close().await?)
}

#[tokio::test]
async fn as_an_error_on_a_step_worker_a_loss_makes_the_result_unstorable() -> Result<()> {
    const DECIDE: RemoteStep<(), Entry> = RemoteStep::new("rust", "decide");
    let (address, command) = (free_address(), fusee(&[]));
    let engine = Engine::open(config().setting("api", &*address)).await?;
    let run = start(&engine, script!(|ctx| ctx.remote(DECIDE, &()).await.is_ok())).await?;

    let worker = StepWorker::new().url(&format!("http://{address}")).command(command);
    let check = async { assert_has(held_text(&run).await, &["`Refund`", "lossy-value"]) };
    worker.step(DECIDE, async |_, ()| Ok(Entry::Refund(5))).run(check).await?;
    Ok(engine.close().await?)
}
