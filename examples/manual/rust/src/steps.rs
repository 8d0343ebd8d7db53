use crate::services::{price, ship};
use fusee::options::Retry;
use fusee::{Ctx, Error, Result, Step, Workflow, kind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub const PAY: Workflow<u64, String> = Workflow::new("pay");
pub const DEPOSIT: Workflow<u64, String> = Workflow::new("deposit");
pub const TOTAL: Workflow<(), u64> = Workflow::new("total");
pub const SHIP_ALL: Workflow<Vec<String>, Vec<String>> = Workflow::new("ship_all");
pub const CATALOG: Workflow<u32, u32> = Workflow::new("catalog");

/// Stands for the client of a payment service. It loses its first `outages` answers.
pub struct Bank {
    pub outages: usize,
    pub keys: Arc<Mutex<Vec<String>>>,
}

impl Bank {
    async fn charge(&self, cents: u64, idempotency_key: &str) -> Result<String> {
        let mut keys = self.keys.lock().unwrap();
        keys.push(idempotency_key.into());
        if keys.len() <= self.outages {
            return Err("the bank does not answer".into());
        }
        Ok(format!("payment-{cents}"))
    }
}

// begin steps/key
async fn charge(step: Step<Bank>, cents: u64) -> Result<String> {
    let bank = step.state(); // from Config::with_state(bank)
    bank.charge(cents, step.key()).await
}
// end steps/key

// begin steps/retry
pub async fn pay(ctx: Ctx<Bank>, cents: u64) -> Result<String> {
    let retry = Retry::new(5).initial(Duration::from_secs(1)).max(Duration::from_mins(1));
    match ctx.step("charge", charge, &cents).retry(retry).timeout(Duration::from_secs(30)).await {
        Err(error) if error.is(kind::RETRIES_EXHAUSTED) => Ok("needs attention".into()),
        outcome => outcome,
    }
}
// end steps/retry

// begin steps/errors
async fn authorize(_: Step, cents: u64) -> Result<String> {
    if cents > 50_000 {
        return Err(Error::new("Declined", "over the card's limit").non_retryable());
    }
    Ok("authorized".into())
}

pub async fn deposit(ctx: Ctx, cents: u64) -> Result<String> {
    match ctx.step("authorize", authorize, &cents).attempts(5).await {
        Err(error) if error.is("Declined") => Ok("declined".into()),
        outcome => outcome,
    }
}
// end steps/errors

// begin steps/parallel
pub async fn total(ctx: Ctx, (): ()) -> Result<u64> {
    let (tea, milk) = tokio::try_join!(
        ctx.step("price", price, &"tea".into()),
        ctx.step("price", price, &"milk".into()),
    )?;
    Ok(tea + milk)
}
// end steps/parallel

// begin steps/map
pub async fn ship_all(ctx: Ctx, items: Vec<String>) -> Result<Vec<String>> {
    ctx.map(items, 8, async move |item| ctx.step("ship", ship, &item).await).await
}
// end steps/map

async fn import_page(step: &Step, page: u32) -> Result<()> {
    if page == 2 && step.attempt() == 1 {
        return Err("the database does not answer".into());
    }
    println!("importing {page}");
    Ok(())
}

// begin steps/heartbeat
async fn import_pages(step: Step, count: u32) -> Result<u32> {
    for page in step.last_heartbeat()?.unwrap_or(0)..count {
        import_page(&step, page).await?;
        step.heartbeat(&(page + 1))?;
    }
    Ok(count)
}

pub async fn catalog(ctx: Ctx, count: u32) -> Result<u32> {
    ctx.step("import_pages", import_pages, &count)
        .heartbeat(Duration::from_secs(30))
        .attempts(3)
        .await
}
// end steps/heartbeat
