//! Runs the programs, and has the calls that their checks share.

use crate::support::*;

const ALONE: &str = "RUNS_ALONE";

/// Runs each program on an empty engine, with random crashes besides the program's own.
/// It panics at a hold, as the test engine does, and at a warning.
pub async fn run_each(config: Config, programs: &[(&str, Case)]) {
    let (faults, mut left) =
        (testing::Faults::default().crash(0.1).evict(0.2).deaths_max(3), programs.iter());
    testing::run_seeds(config, faults, 0..programs.len() as u64, async |engine| {
        let ((name, check), earlier) = (left.next().unwrap(), warnings().len());
        println!("program {name}");
        check(engine).await?;
        assert!(engine.crashes().await > 0, "{name} has had no crash");
        assert!(warnings()[earlier..].is_empty(), "{name} has warnings: {:?}", &warnings()[earlier..]);
        Ok(())
    })
    .await;
}

/// Runs the calling test in a process of its own, because all tests of a process share one logger. Returns
/// true in that process.
pub fn is_alone() -> bool {
    if std::env::var_os(ALONE).is_some() {
        return true;
    }
    let mut command = Command::new(std::env::current_exe().unwrap());
    let output =
        command.args(["--exact", std::thread::current().name().unwrap()]).env(ALONE, "1").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains("1 passed"), "{text}");
    false
}

/// Starts a run under the workflow's name, and crashes the engine when the run first waits.
pub async fn start<I: Payload, O: Payload>(
    engine: &TestEngine,
    workflow: Workflow<I, O>,
    input: I,
) -> Result<Run<O>> {
    let id = workflow.name().to_owned();
    let run = engine.start(workflow, &id, &input).await?;
    engine.crash().await;
    Ok(run)
}

pub async fn result<I: Payload, O: Payload>(
    engine: &TestEngine,
    workflow: Workflow<I, O>,
    input: I,
) -> Result<O> {
    Ok(start(engine, workflow, input).await?.result().await?)
}

/// Lets time pass, and then crashes the engine.
pub async fn wait(engine: &TestEngine, duration: Duration) {
    engine.skip(duration).await;
    engine.crash().await;
}

/// Returns the inputs with which a step has had its effect.
pub async fn performed(engine: &TestEngine, step: &str) -> String {
    engine.effects::<String>(step).await.join(" ")
}

pub fn words(text: &str) -> Vec<String> {
    text.split(' ').map(String::from).collect()
}
