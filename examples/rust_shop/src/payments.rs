//! The steps that call the payment service. Each returns the service's ID for its effect.

use fusee::{Error, Result, Step};
use serde::{Deserialize, Serialize};

/// The client of the payment service, which all steps share.
#[derive(Default)]
pub struct Payments {
    url: String,
    http: reqwest::Client,
}

impl Payments {
    pub fn new(url: String) -> Self {
        Self { url, http: reqwest::Client::new() }
    }
}

/// The amount to charge for an order.
#[derive(Debug, Serialize, Deserialize)]
pub struct Payment {
    pub order: String,
    pub cents: u64,
    pub currency: String,
}

/// The charge to capture or to refund.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Settlement {
    pub order: String,
    pub charge: String,
}

#[derive(Deserialize)]
struct Answer {
    id: String,
}

pub async fn charge(step: Step<Payments>, payment: Payment) -> Result<String> {
    post(step, "/charge", payment).await
}

pub async fn capture(step: Step<Payments>, paid: Settlement) -> Result<String> {
    post(step, "/capture", paid).await
}

pub async fn refund(step: Step<Payments>, paid: Settlement) -> Result<String> {
    post(step, "/refund", paid).await
}

async fn post(step: Step<Payments>, path: &str, document: impl Serialize) -> Result<String> {
    let Payments { url, http } = step.state();
    // Every attempt of a step has the same key, also after a crash, so the money moves once.
    let request = http.post(format!("{url}{path}")).header("Idempotency-Key", step.key());
    let response = request.json(&document).send().await?;
    if response.status().is_client_error() {
        return Err(Error::new("PaymentRefused", response.status()).non_retryable());
    }
    let answer: Answer = response.error_for_status()?.json().await?;
    Ok(answer.id)
}
