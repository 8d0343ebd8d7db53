use crate::cancellation::{RENTAL, rental};
use crate::messages::{EXPENSE, expense};
use crate::workflows::{CHECKOUT, Order, checkout};
use fusee::Config;
use std::path::Path;
use std::time::Duration;

// begin testing/stub
use fusee::testing::{self, Faults};

#[tokio::test]
async fn an_order_is_charged_and_shipped() {
    let config = Config::new().workflow(CHECKOUT.define(checkout));
    testing::run(config, async |engine| {
        engine.stub("charge", async |_, _: u64| Ok("payment-1".to_owned()));
        let order = Order { item: "tea".into(), cents: 990 };
        let run = engine.start(CHECKOUT, "order-1", &order).await?;
        assert_eq!(run.result().await?, "shipped tea");
        assert_eq!(engine.calls::<u64>("charge").await, [990]);
        Ok(())
    })
    .await;
}
// end testing/stub

// begin testing/time
#[tokio::test]
async fn an_expense_expires() {
    let config = Config::new().workflow(EXPENSE.define(expense));
    testing::run(config, async |engine| {
        let run = engine.start(EXPENSE, "expense-1", &()).await?;
        engine.skip(Duration::from_hours(4 * 24)).await;
        assert_eq!(run.result().await?, "expired");
        Ok(())
    })
    .await;
}
// end testing/time

// begin testing/crash
#[tokio::test]
async fn a_rental_is_refunded_after_a_crash() {
    let config = Config::new().workflow(RENTAL.define(rental));
    testing::run(config, async |engine| {
        engine.stub("refund", async |_, _: String| Ok(()));
        let run = engine.start(RENTAL, "rental-1", &990).await?;
        engine.skip(Duration::from_hours(24)).await;
        engine.crash().await;
        run.cancel("plans changed").await?;
        engine.skip(Duration::from_mins(1)).await;
        assert_eq!(engine.effects::<String>("refund").await.len(), 1);
        Ok(())
    })
    .await;
}
// end testing/crash

// begin testing/seeds
#[tokio::test]
async fn an_order_is_charged_once() {
    let config = Config::new().workflow(CHECKOUT.define(checkout));
    testing::run_seeds(config, Faults::default().crash(0.2), 0..10, async |engine| {
        engine.stub("charge", async |_, _: u64| Ok("payment-1".to_owned()));
        let order = Order { item: "tea".into(), cents: 990 };
        engine.start(CHECKOUT, "order-1", &order).await?.result().await?;
        assert_eq!(engine.effects::<u64>("charge").await, [990]);
        Ok(())
    })
    .await;
}
// end testing/seeds

pub async fn replay(journals: &Path) {
    // begin testing/replay
    testing::replay(Config::new().workflow(CHECKOUT.define(checkout)), journals).await;
    // end testing/replay
}
