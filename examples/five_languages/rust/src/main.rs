//! Runs the step of the pool "rust". The argument is the URL of the engine's HTTP API.

use fusee::{Bytes, RemoteStep, Result, Step, StepWorker, Timestamp};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Debug, Serialize, Deserialize)]
struct Parcel {
    serial: i64,
    value: Decimal,
    due: Timestamp,
    seal: Bytes,
}

const STAMP: RemoteStep<Parcel, Parcel> = RemoteStep::new("rust", "stamp");

async fn stamp(_: Step, parcel: Parcel) -> Result<Parcel> {
    Ok(Parcel {
        serial: parcel.serial * 3,
        value: parcel.value + Decimal::new(10, 2),
        due: Timestamp(parcel.due.0 + Duration::from_hours(24) + Duration::from_millis(1)),
        seal: Bytes(parcel.seal.0.into_iter().rev().chain(*b"R").collect()),
    })
}

#[tokio::main]
async fn main() -> Result<()> {
    let url = std::env::args().nth(1).ok_or("give the URL of the engine's HTTP API")?;
    Ok(StepWorker::new().url(&url).step(STAMP, stamp).run(std::future::pending::<()>()).await?)
}
