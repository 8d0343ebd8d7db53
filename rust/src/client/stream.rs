//! Reads the streams of a run.

use super::request::Request;
use super::{Run, Transport};
use crate::fields::Fields;
use crate::incoming::StreamEntry;
use crate::{Failure, Payload, Stream, outgoing, values};
use std::collections::VecDeque;
use std::marker::PhantomData;

/// An item of a stream, or a restart, which takes earlier items back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry<T> {
    /// The item, or `None` for a restart.
    pub item: Option<T>,
    /// Pass the last one to [`Run::read`] to resume.
    pub offset: u64,
    /// The position of the step, or `None` if workflow code has written the item.
    pub position: Option<u64>,
    /// The attempt of that step.
    pub attempt: u64,
    /// The run within the chain.
    pub ordinal: u64,
    void_after: u64,
    code_void_after: Option<u64>,
}

impl<T> Entry<T> {
    /// Reports whether this is a restart that takes an earlier entry back. That is every item of its step,
    /// so do not use this for a step that resumes from a heartbeat.
    pub fn voids(&self, earlier: &Self) -> bool {
        let after = match earlier.position {
            None => self.code_void_after,
            position => (position == self.position).then_some(self.void_after),
        };
        self.item.is_none()
            && earlier.offset < self.offset
            && after.is_some_and(|after| earlier.offset > after)
    }
}

/// Reads a stream, each entry once and in order. It goes on through failovers and continue-as-new.
#[must_use]
pub struct StreamReader<T> {
    request: Request,
    /// The next question to a host.
    read: Fields,
    #[cfg(feature = "http")]
    events: super::http::Events,
    entries: VecDeque<StreamEntry>,
    has_ended: bool,
    item: PhantomData<fn() -> T>,
}

impl<O> Run<O> {
    /// Reads the entries of a stream after an offset, or all entries for 0.
    pub fn read<T>(&self, stream: Stream<T>, after: u64) -> StreamReader<T> {
        let request = self.request("GET", &["streams", stream.name()]).waiting();
        StreamReader {
            request: request.query("after", Some(after)).query("all_restarts", Some(true)),
            read: outgoing::read_message(self.id(), stream.name())
                .ordinal(self.ordinal())
                .after(after)
                .all_restarts(true),
            #[cfg(feature = "http")]
            events: super::http::Events::default(),
            entries: VecDeque::new(),
            has_ended: false,
            item: PhantomData,
        }
    }

    /// Returns the newest item of a stream that is not void, and waits if there is none.
    pub async fn latest<T: Payload>(&self, stream: Stream<T>) -> Result<T, Failure> {
        loop {
            let mut answer =
                self.request("GET", &["streams", stream.name(), "latest"]).waiting().send().await?;
            if let Some(StreamEntry { value, .. }) = answer.get("item")? {
                return values::decode(&value);
            }
        }
    }
}

impl<T: Payload> StreamReader<T> {
    /// Waits for the next entry, and returns `None` once the run has ended. Dropping the future loses no entry.
    pub async fn next(&mut self) -> Result<Option<Entry<T>>, Failure> {
        self.request.check()?;
        while self.entries.is_empty() && !self.has_ended {
            match &self.request.client.transport {
                Transport::Host(session) => {
                    let page = session.ask(self.read.clone()).await?;
                    self.read = self.read.clone().ordinal(page.ordinal).after(page.after);
                    (self.has_ended, self.entries) = (!page.status.text().is_empty(), page.entries.into());
                }
                #[cfg(feature = "http")]
                Transport::Http(http) => {
                    self.entries.extend(Box::pin(self.events.next(http, &self.request)).await?);
                    self.has_ended = self.entries.is_empty();
                }
            }
        }
        let Some(entry) = self.entries.pop_front() else { return Ok(None) };
        let StreamEntry { offset, position, attempt, ordinal, void_after, code_void_after, .. } = entry;
        let position = position.filter(|&position| position > 0); // A host sends 0 where the API sends null.
        let item = (!entry.restart).then(|| values::decode(&entry.value)).transpose()?;
        Ok(Some(Entry { item, offset, position, attempt, ordinal, void_after, code_void_after }))
    }
}

opaque_debug!(StreamReader<T>);
