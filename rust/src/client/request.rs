//! A request of the HTTP API, which goes through a host's pipe or over the network.

use super::{Client, Transport};
use crate::fields::{Field, Fields, Json};
use crate::{Failure, incoming, kind, outgoing, trace, workflow};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) const LONG_WAIT: &str = "20s";
pub(super) const REPEAT_PAUSE: Duration = Duration::from_millis(100);
/// The engine stores no more of a trace.
const TRACE_BYTES_MAX: usize = 4096;

#[derive(Clone)]
pub(super) struct Request {
    pub client: Client,
    pub method: &'static str,
    pub path: Vec<String>,
    query: BTreeMap<&'static str, String>,
    pub body: Field,
    /// The route waits for something, and a longer wait is a series of requests.
    pub waits: bool,
    /// The idempotency key, which makes the request safe to repeat.
    pub key: Option<String>,
    pub trace: BTreeMap<String, String>,
    /// The same request as a message that costs a host less.
    pub direct: Option<Fields>,
    /// Why the request cannot be sent.
    problem: Option<Failure>,
}

/// The fields of a successful answer.
pub(super) struct Answer(BTreeMap<String, Json>);

impl Answer {
    pub fn take(&mut self, name: &str) -> Json {
        self.0.remove(name).unwrap_or_default()
    }

    pub fn get<T: DeserializeOwned>(&mut self, name: &str) -> Result<T, Failure> {
        parse(&self.take(name))
    }

    pub fn is(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|json| json.0 == "true")
    }

    /// Fails if a field says that the engine has dropped a signal or an update.
    pub fn refuse_if(self, differs: &str) -> Result<Self, Failure> {
        let text =
            "the run has dropped this message, because an earlier one with its ID had another name or value";
        if self.is(differs) { Err(Failure::new(kind::INPUT_DIFFERS, text)) } else { Ok(self) }
    }
}

pub(super) fn parse<T: DeserializeOwned>(json: &Json) -> Result<T, Failure> {
    serde_json::from_str(json.or_null()).map_err(|error| foreign(&error.to_string(), json))
}

pub(super) fn foreign(why: &str, body: &Json) -> Failure {
    Failure::new(kind::ENGINE, format!("the answer is not from Fusee ({why}): {:.200}", body.0))
}

pub(crate) fn error_of_answer(status: u64, body: &Json) -> Failure {
    #[derive(Deserialize)]
    struct Refusal {
        error: incoming::Error,
        cause: Option<Box<incoming::Error>>,
    }
    match serde_json::from_str(&body.0) {
        _ if status == 413 => {
            Failure::new(kind::PAYLOAD_TOO_LARGE, format!("the request is too large: {:.300}", body.0))
        }
        Ok(Refusal { error, .. }) if refuses_reused_id(&error) => {
            Failure::new(kind::INPUT_DIFFERS, error.message)
        }
        Ok(Refusal { error, cause }) if !error.r#type.is_empty() => {
            Failure::recorded(&incoming::Error { cause, ..error })
        }
        _ => foreign(&format!("status {status}"), body),
    }
}

/// The engine's refusal of a reused signal ID or update ID has no type of its own.
fn refuses_reused_id(error: &incoming::Error) -> bool {
    let names = |code| error.message.contains(&format!("The diagnostic {code} is an error"));
    error.r#type == kind::VALUE && ["signal-id-reused", "update-id-reused"].into_iter().any(names)
}

/// Reports whether an engine has answered that it has no outcome yet.
pub(super) fn is_end_of_wait(error: &Failure) -> bool {
    error.kind() == kind::OUTCOME_UNKNOWN && error.chain().count() == 1
}

pub(super) fn is_header_value(text: &str) -> bool {
    text == text.trim() && text.bytes().all(|byte| (b' '..=b'~').contains(&byte))
}

fn escaped(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    text.bytes()
        .map(|byte| if is_plain(byte) { char::from(byte).into() } else { format!("%{byte:02X}") })
        .collect()
}

impl Client {
    pub(super) fn request(&self, method: &'static str, path: &[&str]) -> Request {
        Request {
            client: self.clone(),
            method,
            path: path.iter().map(|&part| part.into()).collect(),
            query: BTreeMap::new(),
            body: Field::Absent,
            waits: false,
            key: None,
            trace: BTreeMap::new(),
            direct: None,
            problem: path
                .contains(&"")
                .then(|| Failure::new(kind::VALUE, "an ID or a name must not be empty")),
        }
    }
}

impl Request {
    pub fn query(mut self, name: &'static str, value: Option<impl ToString>) -> Self {
        self.query.extend(value.map(|value| (name, value.to_string())));
        self
    }

    pub fn waiting(self) -> Self {
        Self { waits: true, ..self }
    }

    /// Returns an encoded value, or else notes why the request cannot be sent.
    pub fn accept(&mut self, value: Result<Json, Failure>) -> Field {
        value.map_err(|problem| self.problem = Some(problem)).ok().into()
    }

    pub fn value(mut self, value: Result<Json, Failure>) -> Self {
        Self { body: self.accept(value), ..self }
    }

    pub fn field(self, name: &'static str, value: impl Into<Field>) -> Self {
        let fields = if let Field::Object(fields) = self.body { fields } else { Fields::default() };
        Self { body: fields.with(name, value).into(), ..self }
    }

    /// Returns the path below /api/v1, with the query.
    pub fn target(&self, wait: &str) -> String {
        let path = self.path.iter().map(|part| format!("/{}", escaped(part)));
        let query = self
            .query
            .iter()
            .map(|(name, value)| (*name, &**value))
            .chain(self.waits.then_some(("wait", wait)));
        let pair = |(index, (name, value))| {
            format!("{}{name}={}", if index == 0 { '?' } else { '&' }, escaped(value))
        };
        path.chain(query.enumerate().map(pair)).collect()
    }

    pub fn headers(&self) -> BTreeMap<String, String> {
        self.trace
            .clone()
            .into_iter()
            .chain(self.key.clone().map(|key| ("idempotency-key".into(), key)))
            .collect()
    }

    pub fn check(&self) -> Result<(), Failure> {
        if let Some(execution) = workflow::current() {
            execution.hold_near("a call of a client, which only a step may use");
            return Err(Failure::new(kind::CODE, "workflow code cannot use a client"));
        }
        if let Some(key) =
            self.key.as_ref().filter(|key| key.is_empty() || key.contains('"') || !is_header_value(key))
        {
            return Err(Failure::new(
                kind::VALUE,
                format!("the ID of a call must be printable ASCII without quotes, not {key:?}"),
            ));
        }
        self.problem.clone().map_or(Ok(()), Err)
    }

    /// Sends the request until its wait has an outcome, and returns the body of the answer.
    async fn exchange(mut self) -> Result<Json, Failure> {
        self.check()?;
        if self.method == "POST" {
            self.key.get_or_insert_with(|| format!("generated-{}", uuid::Uuid::new_v4().simple()));
            if self.trace.is_empty() {
                self.trace = trace::current();
            }
            let fits = self.trace.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
                <= TRACE_BYTES_MAX;
            self.trace.retain(|name, value| is_header_value(value) && (fits || name == "traceparent"));
        }
        loop {
            let answer = match &self.client.transport {
                Transport::Host(session) => session.ask(self.message()).await.map(|reply| reply.body),
                #[cfg(feature = "http")]
                Transport::Http(http) => Box::pin(http.send(&self)).await,
            };
            if !(self.waits && answer.as_ref().is_err_and(is_end_of_wait)) {
                return answer;
            }
            match &self.client.transport {
                Transport::Host(session) => session.pause(REPEAT_PAUSE).await,
                #[cfg(feature = "http")]
                Transport::Http(_) => tokio::time::sleep(REPEAT_PAUSE).await,
            }
        }
    }

    fn message(&self) -> Fields {
        match &self.direct {
            Some(direct) if self.method == "GET" || self.query.is_empty() => {
                direct.clone().key(self.key.clone()).trace(self.trace.clone())
            }
            _ => outgoing::call_message(self.method, self.target(LONG_WAIT))
                .headers(self.headers())
                .body(self.body.clone()),
        }
    }

    /// Boxing keeps the futures of callers small, and compiles the exchange once.
    fn boxed(self) -> crate::BoxFuture<Json> {
        Box::pin(self.exchange())
    }

    pub async fn report<T: DeserializeOwned>(self) -> Result<T, Failure> {
        parse(&self.boxed().await?)
    }

    pub async fn send(self) -> Result<Answer, Failure> {
        self.report().await.map(Answer)
    }

    /// Sends a request whose body is only a reason, and whose answer says nothing.
    pub async fn control(self, reason: &str) -> Result<(), Failure> {
        let request = if self.method == "DELETE" {
            self.query("reason", Some(reason))
        } else {
            self.field("reason", reason)
        };
        request.send().await.map(drop)
    }
}
