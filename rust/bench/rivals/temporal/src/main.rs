//! Measures Temporal as its client and its worker, with eager starts and eager activities.

use std::time::Duration;

use serde::Deserialize;
use temporalio_client::{Client, ClientOptions, Connection, ConnectionOptions, Url, WorkflowStartOptions};
use temporalio_macros::{activities, workflow, workflow_methods};
use temporalio_sdk::activities::{ActivityContext, ActivityError};
use temporalio_sdk::runtime::RuntimeOptions;
use temporalio_sdk::{ActivityOptions, Runtime, Worker, WorkerOptions, WorkflowContext, WorkflowResult};

const QUEUE: &str = "bench";

#[derive(Deserialize)]
struct Settings {
    address: String,
}

pub struct Steps;

#[activities]
impl Steps {
    #[activity]
    pub async fn count_down(_ctx: ActivityContext, left: u32) -> Result<u32, ActivityError> {
        Ok(trial::count_down(left))
    }
}

/// It uses ordinary activities, because a local one is not durable before the next begins.
#[workflow]
#[derive(Default)]
pub struct Chain;

#[workflow_methods]
impl Chain {
    #[run]
    pub async fn run(ctx: &mut WorkflowContext<Self>, length: u32) -> WorkflowResult<u32> {
        let (mut left, mut steps) = (length, 0);
        while left > 0 {
            let options = ActivityOptions::start_to_close_timeout(Duration::from_secs(60));
            left = ctx.execute_activity(Steps::count_down, left, options).await?;
            steps += 1;
        }
        Ok(steps)
    }
}

async fn run_chain(client: Client, id: String, steps: u32) -> trial::Result<u32> {
    let options = WorkflowStartOptions::new(QUEUE, id).enable_eager_workflow_start(true).build();
    let started = client.start_workflow(Chain::run, steps, options).await?;
    Ok(started.get_result(Default::default()).await?)
}

#[tokio::main]
async fn main() -> trial::Result<()> {
    let Settings { address } = trial::settings()?;
    // Without heartbeats, the worker sends no reports about itself.
    let runtime = Runtime::from_current_tokio(RuntimeOptions::builder().heartbeat_interval(None).build()?)?;
    let url = Url::parse(&format!("http://{address}"))?;
    let connection = Connection::connect(ConnectionOptions::new(url).build()).await?;
    let client = Client::new(connection, ClientOptions::new("default").build())?;
    let options = WorkerOptions::new(QUEUE).register_workflow::<Chain>()?.register_activities(Steps).build();
    let mut worker = Worker::new(&runtime, client.clone(), options)?;

    let run = |id, steps| run_chain(client.clone(), id, steps);
    tokio::select! {
        stopped = worker.run() => panic!("the worker has stopped: {stopped:?}"),
        served = trial::serve(async |_, args| trial::burst(args, run).await) => served,
    }
}
