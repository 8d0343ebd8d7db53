//! The SDK's tests against the real host. They are one binary, because each further one costs a link.

#[macro_use]
mod support;

mod applications;
mod cancellation;
mod client;
mod deploy_check;
mod deploys;
mod diagnostics;
mod edits;
mod engine;
mod errors;
mod fleets;
#[cfg(feature = "http")]
mod http;
mod long_steps;
mod losses;
#[rustfmt::skip]
#[allow(dead_code)] // The manual has functions that it never calls.
mod manual;
mod messages;
mod misreads;
mod mistakes;
mod modes;
mod programs;
mod propagator;
mod races;
mod schedules_and_search;
mod served_pools;
mod tasks;
mod test_engine;
mod traces;
mod values;
