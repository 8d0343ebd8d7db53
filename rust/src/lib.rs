//! Durable workflows: async functions that go on after a crash, without repeating their finished steps.
//!
//! [`Engine::open`] starts the process `fusee host`, which has the journal, the timers and the retries.
//! Your process has the code. A workflow gets a [`Ctx`], and must leave all effects to steps.
//!
//! ```
//! use fusee::{Config, Ctx, Engine, Result, Step, Workflow};
//!
//! const CHECKOUT: Workflow<u64, String> = Workflow::new("checkout");
//!
//! async fn checkout(ctx: Ctx, cents: u64) -> Result<String> {
//!     ctx.step("charge", charge, &cents).attempts(5).await
//! }
//!
//! async fn charge(step: Step, cents: u64) -> Result<String> {
//!     Ok(format!("paid {cents} as {}", step.key()))
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<()> {
//!     let config = Config::new().dir(":memory:").workflow(CHECKOUT.define(checkout));
//!     let engine = Engine::open(config).await?;
//!     let run = engine.start(CHECKOUT, "order-7", &990).await?;
//!     assert_eq!(run.result().await?, "paid 990 as order-7/1/1");
//!     Ok(engine.close().await?)
//! }
//! ```
//!
//! | subject | examples |
//! |---|---|
//! | runs | [`Engine`], [`Workflow`], [`Client::start`], [`ContextPropagator`] |
//! | steps | [`Ctx::step`], [`Step`], [`options::Retry`], [`Ctx::map`], [`StepWorker`] |
//! | timers and children | [`Ctx::sleep`], [`Ctx::child`] |
//! | messages | [`Signal`], [`Query`], [`Update`], [`Stream`] |
//! | queues, limits and schedules | [`options::Queue`], [`options::Limit`], [`client::Schedules::put`] |
//! | tests | [`testing`], [`testing::run_seeds`] |
//!
//! | feature | what it adds |
//! |---|---|
//! | `http` | `Client::connect`, a client of the HTTP API that needs no host |
//! | `native-tls` | the same with TLS; for another TLS library, turn on its feature in reqwest 0.13 |
//! | `opentelemetry` | the caller's trace in each step, through the global propagator |

#![forbid(unsafe_code)]
#![warn(missing_docs, missing_debug_implementations)]

/// Implements `Debug` for types whose fields are functions, secrets or of no use to a reader.
macro_rules! opaque_debug {
    ($($kind:ident $(<$parameter:tt>)?),+) => {$(
        impl$(<$parameter>)? std::fmt::Debug for $kind$(<$parameter>)? {
            fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
                f.debug_struct(stringify!($kind)).finish_non_exhaustive()
            }
        }
    )+};
}

pub mod client;
mod diagnostics;
mod engine;
mod error;
mod fields;
mod names;
pub mod options;
mod propagator;
mod reporter;
mod serving;
mod session;
mod step;
pub mod testing;
mod trace;
mod values;
mod worker;
mod workflow;

// These have the whole protocol, of which the SDK uses a part, and only the texts that the schemas have.
#[rustfmt::skip]
#[allow(dead_code, missing_docs)]
mod generated {
    pub(crate) mod choices;
    pub(crate) mod incoming;
    pub mod kind;
    mod options;
    pub(crate) mod outgoing;
    pub mod report;
}

pub use client::{Client, Run};
pub use engine::{Config, Definition, Engine};
pub use error::{Error, Failure, Result};
use generated::{choices, incoming, outgoing};
pub use generated::{kind, report};
pub use log::Level;
pub use names::{Query, RemoteStep, Signal, Stream, Update, Workflow};
pub use propagator::ContextPropagator;
pub use serving::Serving;
pub use step::{CancelReason, CompletionToken, Step};
pub use values::{Bytes, IsoDuration, Payload, Timestamp};
pub use worker::StepWorker;
pub use workflow::{Ctx, Info, ScheduledStart, operation};

type BoxFuture<T> = std::pin::Pin<Box<dyn Future<Output = Result<T, Failure>> + Send>>;
