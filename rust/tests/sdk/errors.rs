//! The recorded copies of errors, and the retries and stops of steps.

use crate::support::*;

lenient_cases!(what_cannot_be_stored_is_not_retried);
cases!(
    a_kind_and_its_data_survive_wrapping_and_retries,
    a_panic_is_retried_and_verdicts_steer_the_retries,
    a_timeout_drops_the_function_and_a_retry_has_its_last_heartbeat,
    a_bad_input_or_option_fails_its_operation
);

async fn a_kind_and_its_data_survive_wrapping_and_retries(engine: &TestEngine) -> Result<()> {
    let original = || {
        let declined = Error::new("Declined", "no").with_data(&json!({"code": u64::MAX, "token": "tok_1"}));
        Err((0..20).fold(anyhow::Error::new(Failure::from(declined)), anyhow::Error::context).into())
    };
    let script = script!(|ctx| {
        let error = fail_with(ctx, original).attempts(2).await.unwrap_err();
        assert_eq!(error.data::<Value>("Declined")?.unwrap()["token"], "tok_1");
        Err::<(), _>(error.context("checkout"))?
    });
    let error = result_of(engine, script).await.unwrap_err();
    assert_eq!(error.data::<Value>("Declined")?.unwrap()["code"], u64::MAX);
    assert!(
        error.data::<u8>("Declined").is_err()
            && error.data::<u8>("Other")?.is_none()
            && !error.is(kind::START)
    );
    assert_has(format!("{error} {:?}", error.chain().last().unwrap().stack()), &["checkout: ", "errors.rs:"]);
    assert_is(Err::<(), _>(error), &[kind::WORKFLOW, kind::RETRIES_EXHAUSTED, "Declined"]);
    Ok(())
}

async fn a_panic_is_retried_and_verdicts_steer_the_retries(engine: &TestEngine) -> Result<()> {
    async fn flaky(step: Step, (): ()) -> Result<()> {
        let later = Error::new("Busy", "busy").retry_after(5 * HOUR);
        match step.attempt() {
            1 => panic!("oops"),
            2 => Err(later),
            _ => Err(anyhow::Error::new(Failure::from(later.non_retryable())).into()),
        }
    }
    let script = script!(|ctx| {
        let (began, retry) = (ctx.now(), Retry::new(1).initial(HOUR).jitter(0.0));
        let error = ctx.step("flaky", flaky, &()).retry(retry).attempts(None).await.unwrap_err();
        (error.kind().to_owned(), ctx.now().duration_since(began)?.as_secs() / 60)
    });
    assert_eq!(result_of(engine, script).await?, json!(["Busy", 360]));
    Ok(())
}

async fn a_timeout_drops_the_function_and_a_retry_has_its_last_heartbeat(engine: &TestEngine) -> Result<()> {
    static SEEN: Mutex<Vec<Option<u8>>> = Mutex::new(Vec::new());
    async fn slow(step: Step, (): ()) -> Result<()> {
        let _guard = OnDrop(|| SEEN.lock().unwrap().push(step.last_heartbeat().unwrap()));
        (1..=9).try_for_each(|done| step.heartbeat(&done)).and(step.heartbeat(&()))?;
        _ = testing::sleep(&step, 2 * HOUR).await;
        pending().await
    }
    let script = script!(|ctx| ctx.step("slow", slow, &()).timeout(HOUR).attempts(2).await?);
    assert_is(result_of(engine, script).await, &[kind::RETRIES_EXHAUSTED, kind::STEP_TIMEOUT]);
    assert_eq!(*SEEN.lock().unwrap(), [None, Some(9)]);
    Ok(())
}

async fn what_cannot_be_stored_is_not_retried(engine: &TestEngine) -> Result<()> {
    async fn bad(step: Step, how: u8) -> Result<f64> {
        match how {
            0 => return Ok(f64::NAN),
            1 => step.heartbeat(&"x".repeat(17 << 10))?,
            _ => _ = step.write(Stream::new("out"), &"x".repeat(1 << 20)).await,
        }
        Ok(0.0)
    }
    for how in 0..3 {
        let script = script!(|ctx| ctx.step("bad", bad, &how).attempts(3).await?);
        assert_is(result_of(engine, script).await, &[kind::PAYLOAD]);
    }
    assert_eq!(engine.calls::<u8>("bad").await, [0, 1, 2]);
    Ok(())
}

async fn a_bad_input_or_option_fails_its_operation(engine: &TestEngine) -> Result<()> {
    assert_is(result_of(engine, script!(|ctx| ctx.step("a", echo, &f64::NAN).await?)).await, &[kind::ENCODE]);
    assert_is(result_of(engine, script!(|ctx| mark(ctx, "a").attempts(0).await?)).await, &[kind::VALUE]);
    let script = script!(|ctx| mark(ctx, "a").retry(Retry::new(2).factor(f64::NAN)).await?);
    assert_has(result_of(engine, script).await.unwrap_err(), &["factor"]);
    let script = script!(|ctx| ctx.remote(RemoteStep::<(), ()>::new("", "a"), &()).await?);
    assert_is(result_of(engine, script).await, &[kind::VALUE]);
    Ok(())
}
