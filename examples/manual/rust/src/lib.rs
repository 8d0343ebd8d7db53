//! The manual's programs in Rust, with one module for each page.

/// Lets the tests read what the programs print.
#[cfg(test)]
macro_rules! println {
    ($($part:tt)*) => { crate::tests::record(format!($($part)*)) };
}

pub mod cancellation;
pub mod changing_code;
pub mod children;
pub mod from_temporal;
pub mod messages;
pub mod pools;
pub mod queues;
pub mod replay;
pub mod schedules;
pub mod services;
pub mod step_runs;
pub mod steps;
pub mod streams;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
pub mod timers;
pub mod values;
pub mod workflows;
