//! A step continues the trace of its own start, and gets nothing else of any caller.

use crate::support::*;

const TRACE: &str = "0123456789abcdef0123456789abcdef";

pub fn traceparent() -> String {
    format!("00-{TRACE}-0123456789abcdef-01")
}

#[tokio::test]
async fn a_step_gets_the_headers_of_its_start_and_no_task_local_value() -> Result<()> {
    tokio::task_local!(static TENANT: u8);
    async fn look(step: Step, (): ()) -> Result<Value> {
        Ok(json!([
            step.trace().values().any(|one| one.contains(TRACE)),
            step.headers(),
            TENANT.try_get().ok()
        ]))
    }
    let engine = TENANT.scope(1, Engine::open(config())).await?;
    let script = script!(|ctx| ctx.step("look", look, &()).await?);
    let traced = || start(&engine, script.clone()).trace([("TraceParent".into(), traceparent())]);
    assert_eq!(traced().await?.result().await?, json!([true, {}, null]));
    assert_eq!(traced().header("tenant", "7").await?.result().await?, json!([true, {"tenant": "7"}, null]));
    assert_eq!(TENANT.scope(2, result_of(&engine, script)).await?, json!([false, {}, null]));
    Ok(())
}

#[cfg(feature = "opentelemetry")]
#[tokio::test]
async fn the_context_of_opentelemetry_reaches_the_step_of_a_child() -> Result<()> {
    use opentelemetry::context::{Context, FutureExt};
    use opentelemetry::propagation::text_map_propagator::FieldIter;
    use opentelemetry::propagation::{Extractor, Injector, TextMapPropagator};

    /// Carries the header as a value of the context, which saves building OpenTelemetry's own SDK.
    #[derive(Debug)]
    struct Propagator;
    impl TextMapPropagator for Propagator {
        fn inject_context(&self, context: &Context, injector: &mut dyn Injector) {
            context
                .get::<String>()
                .into_iter()
                .for_each(|parent| injector.set("traceparent", parent.clone()));
        }
        fn extract_with_context(&self, context: &Context, extractor: &dyn Extractor) -> Context {
            extractor
                .get("traceparent")
                .map_or(context.clone(), |parent| context.with_value(parent.to_owned()))
        }
        fn fields(&self) -> FieldIter<'_> {
            FieldIter::new(&[])
        }
    }
    async fn look(_: Step, (): ()) -> Result<Value> {
        tokio::task::yield_now().await;
        Ok(json!(Context::current().get::<String>()))
    }

    opentelemetry::global::set_text_map_propagator(Propagator);
    let engine = Engine::open(config()).await?;
    let script = script!(|ctx, depth| match depth {
        0 => ctx.child(SCRIPT, &(ctx.info().id + "+child"), &1).await?,
        _ => ctx.step("look", look, &()).await?,
    });
    assert_has(
        result_of(&engine, script.clone()).with_context(Context::new().with_value(traceparent())).await?,
        &[TRACE],
    );
    assert_eq!(result_of(&engine, script).await?, Value::Null);
    Ok(())
}
