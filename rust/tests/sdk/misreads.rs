//! JSON that serde_json would read as defaults, or with a rounded number, is refused.

use crate::support::*;
use serde_json::value::RawValue;

#[derive(Debug, Serialize, Deserialize)]
struct Refund {
    #[serde(alias = "amount")]
    cents: Option<u64>,
    rate: Option<f64>,
    previous: Option<Box<Refund>>,
    extra: Option<Value>,
}

const SAME: Workflow<Box<RawValue>, Box<RawValue>> = Workflow::new("same");
const REFUND: Workflow<Refund, Option<u64>> = Workflow::new("refund");

fn refunds() -> Config {
    let refund = REFUND.define(async |_: Ctx, refund| Ok(refund.cents));
    config().workflow(SAME.define(async |_: Ctx, value| Ok(value))).workflow(refund)
}

fn raw(text: &str) -> Box<RawValue> {
    RawValue::from_string(text.into()).unwrap()
}

/// Returns a script that reads a text as a child's result.
fn reading<T: Payload>(text: &'static str) -> Script {
    script!(|ctx| ctx.child(Workflow::<_, T>::new("same"), &(ctx.info().id + "+child"), &raw(text)).await?)
}

#[tokio::test]
async fn a_misread_value_holds_its_run_and_is_refused_from_a_caller() -> Result<()> {
    let engine = Engine::open(refunds()).await?;
    for (script, words) in [
        (reading::<Refund>(r#"{"amountCents":5}"#), [r#""amountCents""#, r#""cents""#]),
        (reading::<Vec<Refund>>(r#"[{"cents":1},{"amountCents":5}]"#), [r#""amountCents""#, r#""cents""#]),
        (reading::<Value>("[1,123456789012345678901234567890]"), ["would round", "i128"]),
        (reading::<Refund>(r#"{"extra":{"rate":-1.234567890123456789}}"#), ["would round", "RawValue"]),
    ] {
        assert_has(held_text(&start(&engine, script).await?).await, &words);
    }

    let foreign = json!({"amountCents": 5});
    let refused = engine.start(Workflow::<_, Value>::new("refund"), "refund", &foreign).await;
    assert_has(refused.unwrap_err(), &["none of its keys"]);
    let script = script!(|ctx| {
        ctx.on_update(Update::<Refund, ()>::new("refund"), async |_| Ok(()));
        ctx.wait_for(Signal::<Refund>::new("refund")).await?.cents
    });
    let run = start(&engine, script).await?;
    assert_has(
        run.update(Update::<_, ()>::new("refund"), &foreign).await.unwrap_err(),
        &["none of its keys"],
    );
    assert_has(run.signal(Signal::new("refund"), &foreign).await.unwrap_err(), &["none of its keys"]);
    Ok(engine.close().await?)
}

#[tokio::test]
async fn aliases_further_keys_and_declared_numbers_are_no_misreads() -> Result<()> {
    let engine = Engine::open(refunds()).await?;
    for text in [
        "{}",
        r#"{"via":null}"#,
        r#"{"via":"web","amount":5}"#,
        r#"{"previous":{"plan":"basic"}}"#,
        r#"{"rate":1.234567890123456789,"unknown":1.234567890123456789}"#,
        r#"{"extra":[18446744073709551615,0.10000000000000001,1.50000000000000000000,"\"1.234567890123456789"]}"#,
    ] {
        let run = start(&engine, reading::<Refund>(text)).await?;
        eventually(async || {
            run.describe().await.is_ok_and(|info| info.held.is_some() || info.closed_at.is_some())
        })
        .await;
        assert_eq!(run.describe().await?.status, report::RunStatus::Completed, "{text}");
    }
    Ok(engine.close().await?)
}

#[tokio::test]
async fn a_run_below_format_level_9_reads_as_serde_json_does() -> Result<()> {
    let host =
        shell(r#""${FUSEE_COMMAND:-fusee}" host | sed -u -E 's/"format_level":[0-9]+/"format_level":8/'"#);
    let engine = Engine::open(refunds().command(host)).await?;
    assert_eq!(result_of(&engine, reading::<Refund>(r#"{"amountCents":5}"#)).await?["cents"], Value::Null);
    Ok(engine.close().await?)
}
