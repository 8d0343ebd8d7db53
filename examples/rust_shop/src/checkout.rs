//! The workflow.

use crate::catalogue::price;
use crate::payments::{self, Payments, Settlement};
use fusee::operation::StepCall;
use fusee::options::Retry;
use fusee::{Ctx, Result, Signal, Workflow};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// What a customer sends.
#[derive(Debug, Serialize, Deserialize)]
pub struct Order {
    pub id: String,
    pub sku: String,
    pub qty: u32,
    pub currency: String,
}

/// The payment service's IDs for the charge, and for its capture or refund.
#[derive(Debug, Serialize, Deserialize)]
pub struct Receipt {
    charge: String,
    settlement: String,
    shipped: bool,
}

pub const CHECKOUT: Workflow<Order, Receipt> = Workflow::new("checkout");
pub const REVIEW: Signal<bool> = Signal::new("review");

/// Charges an order. It then ships it if a reviewer approves in time, or else refunds it.
pub async fn checkout(ctx: Ctx<Payments>, order: Order) -> Result<Receipt> {
    let payment = ctx.step("price", price, &order).read_only(true).await?;
    // A cancellation must not leave an order charged, so it leads to a refund from here on.
    let charge = ctx.shield(move || retried(ctx.step("charge", payments::charge, &payment))).await?;
    // A real shop would wait for days, with the run parked on disk.
    let review = ctx.wait_for(REVIEW).timeout(Duration::from_secs(1)).await;
    let shipped = matches!(review, Ok(Some(true)));
    let paid = Settlement { order: order.id, charge: charge.clone() };
    let settlement = if shipped {
        ctx.shield(move || retried(ctx.step("ship", payments::capture, &paid))).await?
    } else {
        ctx.shield(move || retried(ctx.step("refund", payments::refund, &paid))).await?
    };
    review?; // A cancellation ends the run only now, after the refund.
    Ok(Receipt { charge, settlement, shipped })
}

/// The payment service sometimes fails. A retry is safe, because it repeats the key.
fn retried(call: StepCall<String>) -> StepCall<String> {
    let retry = Retry::new(8).initial(Duration::from_millis(20)).max(Duration::from_millis(300));
    call.retry(retry).timeout(Duration::from_secs(5))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payments::Payment;
    use fusee::{Config, kind, testing};

    #[tokio::test]
    async fn a_cancelled_order_is_refunded() {
        for (id, delay_ms) in [("during-the-charge", 500), ("during-the-review", 1500)] {
            let config = Config::with_state(Payments::default()).workflow(CHECKOUT.define(checkout));
            testing::run(config, async |engine| {
                engine.stub("charge", async |step, _: Payment| {
                    testing::sleep(&step, Duration::from_secs(1)).await?;
                    Ok("charge-1".to_owned())
                });
                engine.stub("refund", async |_, _: Settlement| Ok("refund-1".to_owned()));
                let order =
                    Order { id: id.into(), sku: "strainer-fine".into(), qty: 1, currency: "EUR".into() };
                let run = engine.start(CHECKOUT, id, &order).await?;

                engine.skip(Duration::from_millis(delay_ms)).await;
                run.cancel("the customer has asked").await?;

                assert_eq!(run.result().await.unwrap_err().kind(), kind::WORKFLOW_CANCELLED);
                let refunds: Vec<Settlement> = engine.effects("refund").await;
                assert_eq!(refunds, [Settlement { order: id.into(), charge: "charge-1".into() }]);
                Ok(())
            })
            .await;
        }
    }
}
