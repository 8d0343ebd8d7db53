//! Runs workflow code. All of it is on one thread, outside the application's runtime.

mod branches;
mod cancellation;
mod context;
mod execution;
mod groups;
mod handle;
mod map_limit;
mod messages;
pub mod operation;
mod polls;
mod races;
mod refusals;
mod scheduler;
mod search;

pub use context::{Ctx, Info, ScheduledStart};
pub(crate) use execution::{Code, Execution, Site, code_of, current};
