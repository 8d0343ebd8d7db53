//! The steps of `bench/engines/step.py`. They share no memory, so each returns its timestamp.

use std::time::Duration;

use exports::fusee::bench::steps::{Guest, Order, State};
use wasi::clocks::wall_clock;

wit_bindgen::generate!({ world: "activities", generate_all });

struct Steps;

impl Guest for Steps {
    fn count_down(left: u32, deadline: f64) -> Result<(u32, f64), ()> {
        let time = wall_clock::now();
        let now = Duration::new(time.seconds, time.nanoseconds).as_secs_f64();
        Ok((if now < deadline { left - 1 } else { 0 }, now))
    }

    fn pay(left: u32, deadline: f64, order: Order) -> Result<(Order, f64), ()> {
        let (left, now) = Self::count_down(left, deadline)?;
        let state = if left == 0 { State::Paid } else { State::New };
        Ok((Order { state, ..order }, now))
    }
}

export!(Steps);
