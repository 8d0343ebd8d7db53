//! Carries the application's own context from the caller of a start into the run's steps.

use crate::fields::Json;
use crate::step::{Attempt, StepCode};
use crate::{BoxFuture, Result};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Carries values such as a tenant from the caller of a start into the run's steps, in the run's headers.
///
/// Give it to each engine, HTTP client and step worker, as with
/// [`Config::context_propagator`](crate::Config::context_propagator). Workflow code runs outside it, and
/// reads the headers from [`Ctx::info`](crate::Ctx::info).
///
/// ```
/// use fusee::{Config, ContextPropagator, Ctx, Engine, Result, Workflow};
/// use std::collections::BTreeMap;
///
/// tokio::task_local!(static TENANT: String);
///
/// struct Tenants;
///
/// impl ContextPropagator for Tenants {
///     fn inject(&self) -> Result<BTreeMap<String, String>> {
///         Ok(TENANT.try_with(|name| ("tenant".into(), name.clone())).into_iter().collect())
///     }
///
///     async fn scope<T: Send>(
///         &self,
///         headers: &BTreeMap<String, String>,
///         attempt: impl Future<Output = T> + Send,
///     ) -> Result<T> {
///         let Some(tenant) = headers.get("tenant") else { return Ok(attempt.await) };
///         Ok(TENANT.scope(tenant.clone(), attempt).await)
///     }
/// }
///
/// const REPORT: Workflow<(), String> = Workflow::new("report");
///
/// async fn report(ctx: Ctx, (): ()) -> Result<String> {
///     ctx.step("write", async |_, ()| Ok(format!("for {}", TENANT.get())), &()).await
/// }
///
/// # #[tokio::main] async fn main() -> Result<()> {
/// let config = Config::new().dir(":memory:").workflow(REPORT.define(report));
/// let engine = Engine::open(config.context_propagator(Tenants)).await?;
/// let run = TENANT.scope("acme".into(), async { engine.start(REPORT, "report-1", &()).await }).await?;
/// assert_eq!(run.result().await?, "for acme");
/// # Ok(engine.close().await?) }
/// ```
pub trait ContextPropagator: Send + Sync + 'static {
    /// Returns the headers of a new run. The SDK calls it in the task that awaits the start.
    ///
    /// [`Start::header`](crate::client::Start::header) overrides an entry of the same name. If this fails,
    /// the caller gets the error, and no run starts.
    fn inject(&self) -> Result<BTreeMap<String, String>>;

    /// Awaits one attempt of a step within a context, such as a task-local value or a span of `tracing`.
    ///
    /// The headers are those of the run, and may be empty. An error or a panic fails the attempt, as if it
    /// came from the step. When the SDK drops a stopped step, it drops this future too.
    fn scope<T: Send>(
        &self,
        headers: &BTreeMap<String, String>,
        attempt: impl Future<Output = T> + Send,
    ) -> impl Future<Output = Result<T>> + Send;
}

/// A [`ContextPropagator`] as a trait object, which its generic method keeps it from being.
pub(crate) trait AnyPropagator: Send + Sync {
    fn headers(&self) -> Result<BTreeMap<String, String>>;
    fn surround(self: Arc<Self>, attempt: Arc<Attempt>, code: StepCode) -> BoxFuture<Json>;
}

impl<P: ContextPropagator> AnyPropagator for P {
    fn headers(&self) -> Result<BTreeMap<String, String>> {
        self.inject()
    }

    fn surround(self: Arc<Self>, attempt: Arc<Attempt>, code: StepCode) -> BoxFuture<Json> {
        Box::pin(async move {
            // A step may read its context before it returns its future, so the call is inside too.
            self.scope(&attempt.message.headers, async { code(attempt.clone())?.await }).await?
        })
    }
}
