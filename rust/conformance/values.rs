//! The instructions `decode` and `encode`, for each type that crosses languages.

use crate::fields::Fields;
use fusee::{Bytes, Ctx, IsoDuration, Payload, RemoteStep, Result, Timestamp};
use std::time::{Duration, UNIX_EPOCH};

pub async fn convert(ctx: Ctx, it: &Fields) -> Result<String> {
    let text = it.text("text");
    match &*it.text("type") {
        "int64" => pass(ctx, it, text.parse()?, i64::to_string).await,
        "float" => pass(ctx, it, text.parse()?, |number: &f64| serde_json::json!(number).to_string()).await,
        "decimal" => pass(ctx, it, text, String::clone).await,
        "list" => {
            pass(ctx, it, Vec::from_iter(text.split_whitespace().map(String::from)), |words| words.join(" "))
                .await
        }
        "bytes" => {
            let bytes =
                (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap());
            pass(ctx, it, Bytes(bytes.collect()), |bytes| {
                bytes.0.iter().map(|byte| format!("{byte:02x}")).collect()
            })
            .await
        }
        kind => {
            let (length, is_negative) =
                (Duration::from_millis(text.trim_start_matches('-').parse()?), text.starts_with('-'));
            if kind == "duration" {
                return pass(ctx, it, IsoDuration { length, is_negative }, |one| {
                    millis(one.length, one.is_negative)
                })
                .await;
            }
            let show = |time: &Timestamp| match time.0.duration_since(UNIX_EPOCH) {
                Ok(after) => millis(after, false),
                Err(before) => millis(before.duration(), true),
            };
            pass(
                ctx,
                it,
                Timestamp(if is_negative { UNIX_EPOCH - length } else { UNIX_EPOCH + length }),
                show,
            )
            .await
        }
    }
}

fn millis(length: Duration, is_negative: bool) -> String {
    format!("{}{}", if is_negative { "-" } else { "" }, length.as_millis())
}

async fn pass<T: Payload>(ctx: Ctx, it: &Fields, own: T, show: fn(&T) -> String) -> Result<String> {
    let kind = it.text("type");
    if it.text("do") == "encode" {
        return ctx.remote(RemoteStep::named("python", format!("show {kind}")), &own).await;
    }
    Ok(show(&ctx.remote(RemoteStep::named("python", format!("make {kind}")), &it.text("text")).await?))
}
