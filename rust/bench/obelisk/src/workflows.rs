//! The workflows of `bench/engines/step.py`.

use exports::fusee::bench::chains::Guest;
use fusee::bench::steps::{Line, Order, State, count_down, pay};

wit_bindgen::generate!({ world: "workflows" });

struct Chains;

impl Guest for Chains {
    fn chain(mut left: u32, deadline: f64) -> Result<Vec<f64>, ()> {
        let mut stamps = Vec::new();
        while left > 0 {
            let (rest, now) = count_down(left, deadline)?;
            stamps.push(now);
            left = rest;
        }
        Ok(stamps)
    }

    fn order_chain(mut left: u32, deadline: f64) -> Result<Vec<f64>, ()> {
        let (mut order, mut stamps) = (first_order(), Vec::new());
        while order.state != State::Paid {
            let (changed, now) = pay(left, deadline, &order)?;
            stamps.push(now);
            order = changed;
            left -= 1;
        }
        Ok(stamps)
    }
}

/// Returns the order of `bench/harness/payloads.py`.
fn first_order() -> Order {
    let line = |quantity| Line {
        sku: format!("SKU-{quantity:06}"),
        title: "A product with a fair name".into(),
        quantity,
        price: "9.95".into(),
    };
    Order {
        id: "00000000-0000-0000-0000-000000000007".into(),
        placed: "2026-06-02T14:00:00Z".into(),
        state: State::New,
        coupon: None,
        note: "n".repeat(100),
        lines: (0..10).map(line).collect(),
    }
}

export!(Chains);
