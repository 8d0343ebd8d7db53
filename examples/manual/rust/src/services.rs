//! Small steps that several pages call. Each prints the effect that a real one would have.

use fusee::{Result, Step};

pub async fn charge(_: Step, cents: u64) -> Result<String> {
    println!("charging {cents}");
    Ok(format!("payment-{cents}"))
}

pub async fn refund(step: Step, payment: String) -> Result<()> {
    notify(step, format!("refunding {payment}")).await
}

pub async fn reserve(step: Step, item: String) -> Result<()> {
    notify(step, format!("reserving {item}")).await
}

pub async fn release(step: Step, item: String) -> Result<()> {
    notify(step, format!("releasing {item}")).await
}

pub async fn ship(_: Step, item: String) -> Result<String> {
    if item == "piano" { Err("too heavy".into()) } else { Ok(format!("shipped {item}")) }
}

pub async fn price(_: Step, item: String) -> Result<u64> {
    Ok(100 * item.len() as u64)
}

pub async fn notify(_: Step, text: String) -> Result<()> {
    println!("{text}");
    Ok(())
}
