//! The two error types, and their recorded form.

use crate::fields::{Field, Fields, Json};
use crate::{Payload, incoming, kind, values, workflow};
use std::cell::Cell;
use std::error::Error as StdError;
use std::fmt::{self, Debug, Display};
use std::iter::successors;
use std::ops::Deref;
use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;

/// The kind of an error that has no name of its own.
const PLAIN: &str = "Error";
/// The engine keeps eight errors of a chain, and may add two of its own.
const CHAIN_MAX: usize = 6;
const SOURCES_MAX: usize = 100;
const TEXT_BYTES_MAX: usize = 16 << 10;
const DATA_BYTES_MAX: usize = 63 << 10;

/// The result of a workflow, a step or an operation.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The error of workflows, steps and operations. It dereferences to its [`Failure`].
///
/// `?` converts any error into it, including `anyhow::Error` and strings, and keeps the messages.
/// Such a type cannot implement [`std::error::Error`], so use `Failure::from` where you need that.
///
/// ```
/// let error = fusee::Error::new("Declined", "the bank says no").with_data(&51).non_retryable();
/// assert!(error.is("Declined"));
/// assert_eq!(error.data::<u32>("Declined")?, Some(51));
/// # Ok::<(), fusee::Failure>(())
/// ```
#[derive(Clone)]
pub struct Error(pub(crate) Failure);

impl Error {
    /// Returns an error with a kind, by which code in any language can match it.
    #[track_caller]
    pub fn new(kind: &str, message: impl Display) -> Self {
        Self(Failure::new(kind, message.to_string()).with_stack(Location::caller().to_string()))
    }

    /// Adds details of at most 63 KiB for [`Failure::data`]. If they cannot be stored, the message says why.
    #[must_use]
    pub fn with_data<T: Payload>(self, data: &T) -> Self {
        Self(self.0.change(|link| {
            match values::encode(data, &crate::reporter::Caller)
                .and_then(|json| values::within(json, DATA_BYTES_MAX))
            {
                Ok(json) => link.data = json,
                Err(loss) => link.message += &format!(" (its data is not recorded: {loss})"),
            }
        }))
    }

    /// Puts a text before the message, and keeps everything else.
    #[must_use]
    pub fn context(self, text: impl Display) -> Self {
        Self(self.0.change(|link| link.message = format!("{text}: {}", link.message)))
    }

    /// Ends the retries of the step that returns this error.
    #[must_use]
    pub fn non_retryable(self) -> Self {
        Self(self.0.non_retryable())
    }

    /// Sets the delay before the step's next attempt, if its retry policy has one left.
    #[must_use]
    pub fn retry_after(self, delay: Duration) -> Self {
        Self(self.0.change(|link| link.retry_after = Some(delay)))
    }
}

impl<E: Into<Box<dyn StdError>>> From<E> for Error {
    #[track_caller]
    fn from(error: E) -> Self {
        Self(Failure::copy_of(&*error.into(), SOURCES_MAX).with_stack(Location::caller().to_string()))
    }
}

impl Deref for Error {
    type Target = Failure;

    fn deref(&self) -> &Failure {
        &self.0
    }
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        Display::fmt(&self.0, f)
    }
}

impl Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        Debug::fmt(&self.0, f)
    }
}

/// An error as the engine records it: a kind, a message, and perhaps data and a cause.
///
/// The calls of a [`Client`](crate::Client) return it. It implements [`std::error::Error`].
#[derive(Clone)]
pub struct Failure(Arc<Link>);

#[derive(Clone, Default)]
struct Link {
    kind: String,
    message: String,
    stack: Option<String>,
    data: Json,
    cause: Option<Failure>,
    is_final: bool,
    retry_after: Option<Duration>,
}

thread_local! {
    /// The failure whose `source` was called last. Wrappers such as `anyhow::Error` hide a failure
    /// from `downcast_ref`, but forward that call, so this is how `?` keeps its kind.
    static ASKED: Cell<Option<Failure>> = const { Cell::new(None) };
}

impl Failure {
    /// Returns the name of this error: one of [`kind`], that of [`Error::new`], or `"Error"`.
    pub fn kind(&self) -> &str {
        &self.0.kind
    }

    /// Returns where the error arose, if that is known.
    pub fn stack(&self) -> Option<&str> {
        self.0.stack.as_deref()
    }

    /// Yields this error, and then its causes.
    pub fn chain(&self) -> impl Iterator<Item = &Self> {
        successors(Some(self), |failure| failure.0.cause.as_ref())
    }

    /// Reports whether this error or a cause has a kind. A general kind such as [`kind::START`] also
    /// matches the specific ones, such as [`kind::ALREADY_RUNNING`].
    pub fn is(&self, kind: &str) -> bool {
        self.chain()
            .any(|link| successors(Some(link.kind()), |one| kind::base_of(one)).any(|one| one == kind))
    }

    /// Reports whether this is the cancellation of workflow code, and not the outcome of other code.
    pub fn is_cancelled(&self) -> bool {
        self.named().is_some_and(|link| link.kind() == kind::CANCELLED)
    }

    /// Returns the data of the first error in the chain with a kind, or `None` if there is no such error.
    ///
    /// It fails if the data is not a `T`. In workflow code, that holds the run.
    #[track_caller]
    pub fn data<T: Payload>(&self, kind: &str) -> Result<Option<T>, Self> {
        let Some(link) = self.chain().find(|link| link.kind() == kind) else { return Ok(None) };
        let data = values::read(&link.0.data, values::Refuses::VaryingDefaults);
        if let (Err(problem), Some(execution)) = (&data, workflow::current()) {
            execution.refuse(
                &format!("a mistake in the data of the error {kind}, {link} ({problem})"),
                Location::caller(),
            );
        }
        data.map(Some)
    }

    pub(crate) fn new(kind: &str, message: impl Into<String>) -> Self {
        Self(Arc::new(Link { kind: kind.to_owned(), message: message.into(), ..Link::default() }))
    }

    fn change(mut self, change: impl FnOnce(&mut Link)) -> Self {
        change(Arc::make_mut(&mut self.0));
        self
    }

    pub(crate) fn with_cause(self, cause: impl Into<Option<Self>>) -> Self {
        self.change(|link| link.cause = cause.into())
    }

    pub(crate) fn with_stack(self, stack: String) -> Self {
        self.change(|link| _ = link.stack.get_or_insert(stack))
    }

    pub(crate) fn non_retryable(self) -> Self {
        self.change(|link| link.is_final = true)
    }

    pub(crate) fn is_final(&self) -> bool {
        self.chain().any(|link| link.0.is_final)
    }

    pub(crate) fn next_delay(&self) -> Option<Duration> {
        self.chain().find_map(|link| link.0.retry_after).filter(|_| !self.is_final())
    }

    /// Returns the first error in the chain that has a name of its own.
    pub(crate) fn named(&self) -> Option<&Self> {
        self.chain().find(|link| link.kind() != PLAIN)
    }

    fn copy_of(error: &dyn StdError, sources_left: usize) -> Self {
        let message = error.to_string();
        ASKED.take();
        let source = error.source().filter(|_| sources_left > 0);
        match ASKED.take() {
            Some(own) => own.change(|link| link.message = message),
            None => {
                Self::new(PLAIN, message).with_cause(source.map(|one| Self::copy_of(one, sources_left - 1)))
            }
        }
    }

    pub(crate) fn recorded(error: &incoming::Error) -> Self {
        Self::new(&error.r#type, &error.message).change(|link| {
            (link.stack, link.data) = (error.stack.clone(), error.data.clone());
            link.cause = error.cause.as_deref().map(Self::recorded);
        })
    }
}

impl From<&Failure> for Field {
    fn from(failure: &Failure) -> Self {
        let mut chain: Vec<_> = failure.chain().map(|link| &*link.0).collect();
        while chain.len() > CHAIN_MAX {
            // Both ends stay, and so do the errors that code can ask for.
            let inner = &chain[1..chain.len() - 1];
            let plain = inner.iter().rposition(|link| link.kind == PLAIN);
            let repeated =
                || (1..inner.len()).find(|&i| inner[..i].iter().any(|one| one.kind == inner[i].kind));
            chain.remove(1 + plain.or_else(repeated).unwrap_or(0));
        }
        let short = |text: &str| Self::of(&text[..text.floor_char_boundary(TEXT_BYTES_MAX)]);
        chain.iter().rfold(Self::Absent, |cause, link| {
            // The host passes a handler's error on to its caller only if it has a stack.
            let fields = Fields::one("type", short(&link.kind))
                .with("message", short(&link.message))
                .with("stack", short(link.stack.as_ref().unwrap_or(&link.kind)));
            let data = (!link.data.is_null()).then(|| link.data.clone());
            fields.with("exact", data.is_some()).with("data", data).with("cause", cause).into()
        })
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        error.0
    }
}

impl StdError for Failure {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        _ = ASKED.try_with(|asked| asked.set(Some(self.clone())));
        self.0.cause.as_ref().map(|cause| cause as _)
    }
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&self.0.message)
    }
}

impl Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}: {self}", self.kind())?;
        self.0.cause.iter().try_for_each(|cause| write!(f, "\ncaused by {cause:?}"))
    }
}
