//! A step starts a run through its own engine.

use crate::step_runs::{JOB, SCAN, open};
use fusee::Result;

#[tokio::test]
async fn a_step_starts_a_run_and_knows_its_own_id() -> Result<()> {
    let engine = open(":memory:").await?;
    let run = engine.start(SCAN, "acme/scan/1", &"tea".into()).await?;
    assert_eq!(run.result().await?, "enqueued by acme/scan/1");
    assert_eq!(engine.get(JOB, "job-tea").result().await?, "done with tea");
    Ok(engine.close().await?)
}
