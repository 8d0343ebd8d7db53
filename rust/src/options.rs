//! The values of options. The options themselves are methods of each operation and call.

pub use crate::choices::*;

use crate::Timestamp;
use crate::fields::{Field, Fields};
use std::time::{Duration, SystemTime};

macro_rules! groups {
    ($($(#[$doc:meta])+ $kind:ident;)+) => {$(
        $(#[$doc])+
        #[derive(Clone, Debug)]
        #[must_use]
        pub struct $kind(Fields);

        impl $kind {
            pub(crate) fn option(self, name: &'static str, value: impl Into<Field>) -> Self {
                Self(self.0.with(name, value))
            }
        }

        impl From<$kind> for Field {
            fn from(group: $kind) -> Self {
                group.0.into()
            }
        }
    )+};
}
pub(crate) use groups;

groups! {
    /// A retry policy. A call that a crash has interrupted does not count as an attempt.
    ///
    /// The failure of the last attempt is a `kind::RETRIES_EXHAUSTED`, whose cause is that attempt's error.
    ///
    /// ```
    /// # use fusee::options::Retry;
    /// # use fusee::{Ctx, Result, Step, kind};
    /// # use std::time::Duration;
    /// # async fn charge(_: Step, cents: u64) -> Result<u64> { Ok(cents) }
    /// async fn is_paid(ctx: Ctx, cents: u64) -> Result<bool> {
    ///     let retry = Retry::new(5).initial(Duration::from_secs(1)).max(Duration::from_mins(1));
    ///     match ctx.step("charge", charge, &cents).retry(retry).await {
    ///         Err(error) if error.is(kind::RETRIES_EXHAUSTED) => Ok(false),
    ///         outcome => outcome.map(|_| true),
    ///     }
    /// }
    /// ```
    Retry;
    /// A bound on the attempts of all steps that name it.
    ///
    /// ```
    /// # use fusee::options::Limit;
    /// # use fusee::{Ctx, Result, Step};
    /// # use std::time::Duration;
    /// # async fn charge(_: Step, cents: u64) -> Result<u64> { Ok(cents) }
    /// async fn bill(ctx: Ctx, cents: u64) -> Result<u64> {
    ///     let rate = Limit::new("bank", 60).per(Duration::from_mins(1));
    ///     ctx.step("charge", charge, &cents).limit(rate).await
    /// }
    /// ```
    Limit;
    /// A bound on the runs that are started in it.
    ///
    /// ```
    /// # use fusee::options::Queue;
    /// # use fusee::{Client, Config, Failure, Result, Run, Workflow};
    /// # const REPORT: Workflow<(), ()> = Workflow::new("report");
    /// let config = Config::new().queue(Queue::new("reports").concurrency(2).concurrency_per_key(1));
    ///
    /// async fn enqueue(client: &Client, id: &str, customer: &str) -> Result<Run<()>, Failure> {
    ///     client.start(REPORT, id, &()).queue("reports").queue_key(customer).await
    /// }
    /// ```
    Queue;
    /// The times of a schedule.
    Calendar;
}

impl Retry {
    /// Returns a policy with a number of attempts, including the first. `None` means no limit.
    pub fn new(attempts: impl Into<Option<u32>>) -> Self {
        Self(Fields::default()).attempts(attempts)
    }
}

impl Limit {
    /// Returns a limit under which `size` attempts run at a time, or with [`Self::per`] begin in each period.
    pub fn new(name: &str, size: u32) -> Self {
        Self(Fields::one("name", name).with("size", size))
    }
}

impl Queue {
    /// Returns a queue without bounds.
    pub fn new(name: &str) -> Self {
        Self(Fields::one("name", name))
    }
}

impl Calendar {
    /// Returns the times of a cron expression, such as `30 2 * * *`.
    pub fn cron(expression: &str) -> Self {
        Self(Fields::one("cron", expression))
    }

    /// Returns the multiples of an interval since 1970.
    pub fn every(interval: Duration) -> Self {
        Self(Fields::one("every", interval))
    }

    /// Returns some single times.
    pub fn at(times: impl IntoIterator<Item = SystemTime>) -> Self {
        Self(Fields::one("at", times.into_iter().map(Timestamp).collect::<Vec<_>>()))
    }
}

/// The value of a search attribute: a text, a number, a `bool`, a time or a list of texts.
#[derive(Clone, Debug)]
pub struct SearchValue(Field);

impl SearchValue {
    /// Returns the value with which [`Ctx::set_search`](crate::Ctx::set_search) removes an attribute.
    pub fn none() -> Self {
        Self(Field::of(&()))
    }

    pub(crate) fn fields<'a>(attributes: impl IntoIterator<Item = (&'a str, Self)>) -> Fields {
        attributes.into_iter().fold(Fields::default(), |all, (name, value)| all.with(name.to_owned(), value))
    }
}

impl From<SearchValue> for Field {
    fn from(value: SearchValue) -> Self {
        value.0
    }
}

/// Where a reset takes over: a position of the journal, or a text as for `fusee runs reset --to`.
#[derive(Clone, Debug)]
pub struct ResetPoint(pub(crate) Field);

macro_rules! conversions {
    ($($target:ty: $($kind:ty),+ => |$value:ident| $field:expr;)+) => {$($(
        impl From<$kind> for $target {
            fn from($value: $kind) -> Self {
                Self($field)
            }
        }
    )+)+};
}

conversions! {
    SearchValue: bool, i32, i64, u32, u64, f64, &str, &String, String => |value| value.into();
    SearchValue: Vec<String>, Vec<&str> => |texts| Field::of(&texts);
    SearchValue: SystemTime => |time| Fields::one("time", Timestamp(time)).into();
    ResetPoint: u64, &str => |point| point.into();
}

/// What a diagnostic does, for [`Config::diagnostic`](crate::Config::diagnostic).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Nothing.
    Ignore,
    /// The log gets a warning.
    Warn,
    /// The engine holds the run, or refuses the call or the opening.
    Error,
}
