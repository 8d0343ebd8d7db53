//! The client of an engine's HTTP API.

use super::request::{
    LONG_WAIT, REPEAT_PAUSE, Request, error_of_answer, foreign, is_end_of_wait, is_header_value, parse,
};
use super::{Client, Transport};
use crate::fields::Json;
use crate::incoming::StreamEntry;
use crate::propagator::AnyPropagator;
use crate::{ContextPropagator, Error, Failure, kind};
use reqwest::{ClientBuilder, Response, Url};
use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// No route waits so long for this client.
const SILENCE_MAX: Duration = Duration::from_secs(45);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
const EVENT_BYTES_MAX: usize = 16 << 20;

/// The options of [`Client::connect`].
#[must_use]
pub struct HttpConfig {
    urls: Vec<String>,
    token: Option<String>,
    retry_for: Duration,
    builder: ClientBuilder,
    propagator: Option<Arc<dyn AnyPropagator>>,
}

impl HttpConfig {
    /// Takes one address for each replica, such as `http://127.0.0.1:7118`.
    pub fn new(urls: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let builder = ClientBuilder::new()
            .connect_timeout(Duration::from_secs(5))
            .pool_idle_timeout(Duration::from_secs(4));
        Self {
            urls: urls.into_iter().map(Into::into).collect(),
            token: None,
            retry_for: Duration::from_secs(30),
            builder,
            propagator: None,
        }
    }

    /// Sets the token, if the API needs one.
    pub fn token(self, token: &str) -> Self {
        Self { token: Some(token.trim().to_owned()).filter(|token| !token.is_empty()), ..self }
    }

    /// Sets for how long of each outage the client repeats a call. The default is 30 seconds.
    pub fn retry_for(self, retry_for: Duration) -> Self {
        Self { retry_for, ..self }
    }

    /// Puts values such as a tenant into the headers of each run that the client starts.
    pub fn context_propagator(self, propagator: impl ContextPropagator) -> Self {
        Self { propagator: Some(Arc::new(propagator)), ..self }
    }

    /// Changes the builder of reqwest 0.13, as for certificates or a proxy.
    pub fn reqwest(self, change: impl FnOnce(ClientBuilder) -> ClientBuilder) -> Self {
        Self { builder: change(self.builder), ..self }
    }
}

opaque_debug!(HttpConfig);

impl Client {
    /// Returns a client of an engine's HTTP API. It starts no host, and sends nothing yet.
    ///
    /// The client repeats a call on one replica after the other, with a key that lets it take effect once.
    /// If it gives up on a call that may have arrived, the error is a [`kind::OUTCOME_UNKNOWN`].
    pub fn connect(config: HttpConfig) -> Result<Self, Failure> {
        let HttpConfig { urls, token, retry_for, builder, propagator } = config;
        let is_usable =
            |url: Url| matches!(url.scheme(), "http" | "https") && url.query().or(url.fragment()).is_none();
        if urls.is_empty() || !urls.iter().all(|text| Url::parse(text).is_ok_and(is_usable)) {
            let text = "the client needs addresses such as http://127.0.0.1:7118";
            return Err(Failure::new(kind::CONFIG, text));
        }
        if !token.as_deref().is_none_or(is_header_value) {
            return Err(Failure::new(kind::CONFIG, "the token must be one line of printable ASCII"));
        }
        let base =
            |url: &String| format!("{}/api/v1", url.trim().trim_end_matches('/').trim_end_matches("/api/v1"));
        // A redirect would turn a POST into a GET, whose success means nothing.
        let client = builder
            .redirect(reqwest::redirect::Policy::none())
            .build()
            .map_err(|error| failure_of(kind::CONFIG, error))?;
        let http =
            Http { client, bases: urls.iter().map(base).collect(), token, retry_for, current: 0.into() };
        Ok(Self { transport: Transport::Http(Arc::new(http)), propagator })
    }
}

pub(super) struct Http {
    client: reqwest::Client,
    bases: Vec<String>,
    token: Option<String>,
    retry_for: Duration,
    current: AtomicUsize,
}

/// Why one try has failed.
enum Miss {
    /// Another try would fail in the same way.
    Final(Failure),
    /// The request has had no effect.
    Refused(Failure),
    /// The request may have arrived.
    Lost(Failure),
}

fn failure_of(kind: &str, error: reqwest::Error) -> Failure {
    let error = Error::from(error.without_url()); // The URL may have a completion's token.
    Failure::new(kind, error.chain().map(ToString::to_string).collect::<Vec<_>>().join(": "))
}

impl From<reqwest::Error> for Miss {
    fn from(error: reqwest::Error) -> Self {
        let miss = match error {
            _ if error.is_builder() => Self::Final,
            _ if error.is_connect() => Self::Refused,
            _ => Self::Lost,
        };
        let failure = failure_of(kind::ENGINE, error);
        // Only this error shows that reqwest was built without TLS.
        if failure.to_string().contains("scheme is not http") {
            let text = "https needs the feature `native-tls` of fusee, or a TLS feature of reqwest 0.13";
            return Self::Final(Failure::new(kind::CONFIG, text));
        }
        miss(failure)
    }
}

impl Http {
    pub async fn send(&self, request: &Request) -> Result<Json, Failure> {
        let body = self.repeat(request, None, Response::text).await?;
        Ok(Json(body.unwrap_or_else(|| "{}".into())))
    }

    /// Sends a request until an engine has served it, or one outage has lasted too long. It returns `None`
    /// for a deletion that an earlier try has done.
    async fn repeat<T, F: Future<Output = reqwest::Result<T>>>(
        &self,
        request: &Request,
        last_event: Option<&str>,
        consume: fn(Response) -> F,
    ) -> Result<Option<T>, Failure> {
        if request.path.iter().any(|part| part == "." || part == "..") {
            return Err(Failure::new(kind::VALUE, "a URL cannot have the ID or the name `.` or `..`"));
        }
        let (mut failed_at, mut may_have_arrived, mut delay) = (None, false, Duration::from_millis(25));
        loop {
            // The silence of a long wait would not show that an outage has ended.
            let (index, wait) = (self.current.load(Relaxed), failed_at.map_or(LONG_WAIT, |_| "1s"));
            let url = format!("{}{}", self.bases[index], request.target(wait));
            let error = match async { Ok(consume(self.try_once(url, request, last_event).await?).await?) }
                .await
            {
                Ok(consumed) => return Ok(Some(consumed)),
                Err(Miss::Final(error))
                    if may_have_arrived && request.method == "DELETE" && error.is(kind::RUN_NOT_FOUND) =>
                {
                    return Ok(None);
                }
                Err(Miss::Final(error)) => return Err(error),
                Err(Miss::Refused(error)) => error,
                Err(Miss::Lost(error)) => {
                    may_have_arrived = request.method != "GET";
                    error
                }
            };
            _ = self.current.compare_exchange(index, (index + 1) % self.bases.len(), Relaxed, Relaxed);
            if request.waits && is_end_of_wait(&error) {
                return Err(error);
            }
            let is_untrusted = self.bases.len() == 1 && error.to_string().contains("certificate");
            if is_untrusted || failed_at.get_or_insert_with(Instant::now).elapsed() >= self.retry_for {
                return Err(gave_up(error, may_have_arrived));
            }
            sleep(delay).await;
            delay = BACKOFF_MAX.min(delay * 2);
        }
    }

    async fn try_once(
        &self,
        url: String,
        request: &Request,
        last_event: Option<&str>,
    ) -> Result<Response, Miss> {
        let (mut headers, mut body) = (request.headers(), Vec::new());
        request.body.write(&mut body);
        headers.insert("content-type".into(), "application/json".into());
        headers.insert("fusee-sdk".into(), "rust".into());
        headers.extend(last_event.map(|id| ("last-event-id".into(), id.into())));
        let sent = self.client.request(request.method.parse().expect("the SDK names its methods"), url);
        let sent = headers.into_iter().fold(sent, |sent, (name, value)| sent.header(name, value));
        let sent = self.token.iter().fold(sent, reqwest::RequestBuilder::bearer_auth);
        let response = sent.body(body).timeout(SILENCE_MAX).send().await?;
        let status = response.status().as_u16();
        if response.status().is_success() {
            return Ok(response);
        }
        let error = error_of_answer(status.into(), &Json(response.text().await?));
        Err(match status {
            503 if !error.is(kind::ENGINE_STOPPED) => Miss::Refused(error),
            502..=504 => Miss::Lost(error),
            _ => Miss::Final(error),
        })
    }
}

fn gave_up(last: Failure, may_have_arrived: bool) -> Failure {
    if may_have_arrived {
        // The kind of the last error, such as NoQuorum, would deny that.
        let text = format!("no engine answers ({last}); the call may have taken effect");
        return Failure::new(kind::OUTCOME_UNKNOWN, text)
            .with_cause(Failure::new(kind::ENGINE, last.to_string()));
    }
    Failure::new(
        kind::ENGINE,
        format!("no engine answers ({last}); check that it runs and serves the HTTP API"),
    )
    .with_cause(last)
}

/// The server-sent events of a stream, over as many responses as it takes.
#[derive(Default)]
pub(super) struct Events {
    response: Option<Response>,
    unparsed: Vec<u8>,
    fields: BTreeMap<String, String>,
    last_id: Option<String>,
}

impl Events {
    pub async fn next(&mut self, http: &Http, request: &Request) -> Result<Option<StreamEntry>, Failure> {
        loop {
            while let Some(mut event) = self.next_event() {
                let (name, data) = (
                    event.remove("event").unwrap_or_default(),
                    Json(event.remove("data").unwrap_or_default()),
                );
                self.last_id = event.remove("id").or(self.last_id.take());
                match &*name {
                    "item" | "restart" => {
                        return Ok(Some(StreamEntry { restart: name == "restart", ..parse(&data)? }));
                    }
                    "end" => return Ok(None),
                    _ => {}
                }
            }
            let Some(response) = &mut self.response else {
                let response =
                    http.repeat(request, self.last_id.as_deref(), |response| async { Ok(response) }).await?;
                let has_events = |one: &Response| {
                    one.headers()
                        .get("content-type")
                        .is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream"))
                };
                self.response = Some(
                    response
                        .filter(has_events)
                        .ok_or_else(|| foreign("it has no events", &Json::default()))?,
                );
                continue;
            };
            if self.unparsed.len() > EVENT_BYTES_MAX {
                return Err(foreign("an event is too large", &Json::default()));
            } else if let Ok(Some(chunk)) = response.chunk().await {
                self.unparsed.extend_from_slice(&chunk);
            } else {
                // After a broken response, the next request reports a lasting error.
                *self = Self { last_id: self.last_id.take(), ..Self::default() };
                sleep(REPEAT_PAUSE).await;
            }
        }
    }

    /// Returns the fields of the next complete event.
    fn next_event(&mut self) -> Option<BTreeMap<String, String>> {
        loop {
            let end = self.unparsed.iter().position(|&byte| byte == b'\n')?;
            let line = String::from_utf8_lossy(self.unparsed.drain(..=end).as_slice())
                .trim_end_matches(['\r', '\n'])
                .to_owned();
            if line.is_empty() {
                return Some(take(&mut self.fields));
            }
            self.fields.extend(line.split_once(": ").map(|(name, value)| (name.into(), value.into())));
        }
    }
}
