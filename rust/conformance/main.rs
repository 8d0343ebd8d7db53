//! Answers the requests of the conformance suite's runner, through the SDK's public API.
//! conformance/README.md in the repository's root defines the requests and the instructions.

#[macro_use]
mod fields;
mod control;
mod interpreter;
mod steps;
mod values;

use fields::{Fields, Program, Value, json, names_of};
use fusee::client::{PutSchedule, Start};
use fusee::options::{Calendar, Queue, ResetPoint};
use fusee::{Config, Engine, Failure, Query, RemoteStep, Run, Signal, StepWorker, Update, Workflow};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

const MAIN: Workflow<Value, Value> = Workflow::new("main");
static ENGINE: OnceLock<Engine> = OnceLock::new();

type Answer = Result<Value, Failure>;

#[tokio::main]
async fn main() {
    log::set_max_level(log::LevelFilter::Error); // The scenarios cause warnings on purpose.
    for line in std::io::stdin().lines() {
        let (number, request): (u64, Fields) = serde_json::from_str(&line.unwrap()).unwrap();
        tokio::spawn(async move {
            let answer = answer(request)
                .await
                .unwrap_or_else(|error| json(BTreeMap::from([("error", names_of(&error))])));
            println!("[{number}, {answer}]");
        });
    }
}

async fn answer(it: Fields) -> Answer {
    match &*it.text("call") {
        "open" => ENGINE.set(Engine::open(config_of(&it)).await?).unwrap(),
        "look" => return Ok(json(&*steps::board())),
        "finish" => steps::finish(&it.text("key")),
        "work" => _ = tokio::spawn(work(it)),
        _ => return call(ENGINE.get().unwrap(), &it).await,
    }
    Ok(json(()))
}

fn config_of(it: &Fields) -> Config {
    let mut config =
        it.get::<Option<String>>("config").into_iter().fold(Config::new().dir(it.text("dir")), Config::file);
    for given in it.or_default::<Program>("queues") {
        config = config.queue(with_options!(Queue::new(&given.text("name")), given,
            [concurrency concurrency_per_key rate burst max_waiting: get, per: duration], |queue| "name" => queue));
    }
    let code: Arc<BTreeMap<String, Fields>> = Arc::new(it.get("code"));
    for key in code.values().flat_map(|workflows| workflows.0.keys()).collect::<BTreeSet<_>>() {
        let ((name, version), key, code) =
            (key.split_once('@').unwrap_or((key, "1")), key.clone(), code.clone());
        let run =
            move |ctx, input| interpreter::interpret(ctx, code[&interpreter::root_of(ctx)].get(&key), input);
        config = config.workflow(Workflow::named(name).define(run).version(version));
    }
    config
}

async fn work(it: Fields) {
    let mut worker = StepWorker::new().url(&it.text("url")).slots(4);
    for plan in it.get::<Program>("steps") {
        worker = worker.step(RemoteStep::named(it.text("pool"), plan.text("name")), move |step, input| {
            steps::run(step, plan.clone(), input)
        });
    }
    worker.run(std::future::pending::<()>()).await.unwrap();
}

async fn call(engine: &Engine, it: &Fields) -> Answer {
    let (run, value) = (engine.get(MAIN, &it.text("id")), it.value("value"));
    let (name, token, reason) = (it.text("name"), it.text("token"), it.text("reason"));
    match (&*it.text("call"), &*it.text("action")) {
        ("start", _) if it.has("input") => {
            start(engine.start(MAIN, run.id(), &it.value("input")), it).await?
        }
        ("start", _) => start(engine.start(Workflow::new("main"), run.id(), &()), it).await?,
        ("complete", _) => engine.complete(&token, &value).await?,
        ("fail", _) => engine.fail(&token, &it.text("message")).await?,
        ("heartbeat", _) => engine.heartbeat(&token, &it.value("details")).await?,
        ("queue", "pause") => engine.queues().pause(&name, "").await?,
        ("queue", "resume") => engine.queues().resume(&name, "").await?,
        ("queue", "set") => {
            with_options!(engine.queues().set(&name), it.options(),
                [concurrency concurrency_per_key rate burst max_waiting: get, per: duration])
            .await?;
        }
        ("schedule", "put") => schedule(engine, it).await?,
        ("schedule", "trigger") => return engine.schedules().trigger(&name).await.map(json),
        ("schedule", "backfill") => {
            return Ok(json(
                engine.schedules().backfill(&name, it.time("start_ms"), it.time("end_ms")).await?.accepted,
            ));
        }
        ("schedule", "delete") => engine.schedules().delete(&name, "").await?,
        ("signal", _) => run.signal(Signal::named(it.text("signal")), &value).await?,
        ("query", _) => return run.query(Query::named(name), &value).await,
        ("update", _) => match run.update(Update::named(name), &value).id(it.text("update_id")) {
            update if it.is("waits") => return update.await,
            update if it.is("is_deferred") => _ = tokio::spawn(update.accepted()),
            update => _ = update.accepted().await?,
        },
        ("control", "cancel") => run.cancel(&reason).await?,
        ("control", "terminate") => run.terminate(&reason).await?,
        ("control", "pause") => run.pause(&reason).await?,
        ("control", "resume") => run.resume(&reason).await?,
        ("control", "retry") => _ = run.retry().reason(reason).await?,
        ("reset", _) => {
            _ = run
                .reset(it.raw("to").parse::<u64>().map_or(it.key("to").into(), ResetPoint::from))
                .repeat_effects(true)
                .await?
        }
        ("result", _) => return run.result().await,
        ("read", _) => return read(run).await,
        ("describe", _) => drop(run.describe().await?),
        ("list", _) => return list(engine, &it.text("query")).await,
        ("held", _) => return held(run).await,
        other => panic!("there is no request {other:?}"),
    }
    Ok(json(()))
}

async fn start(start: Start<Value>, it: &Fields) -> Result<(), Failure> {
    let given = it.options();
    let start = with_options!(start.version("1"), given,
        [version queue queue_key request_id: key, on_conflict reuse priority: get,
         timeout timeout_grace delay queue_timeout debounce debounce_max: duration],
        |start| "memo" => given.add("memo", Fields::plain, start, Start::memo),
        "headers" => given.add("headers", Fields::text, start, Start::header),
        "search" => given.add("search", Fields::attribute, start, Start::search));
    if it.has("signal") {
        start.with_signal(Signal::named(it.text("signal")), &it.value("value")).await
    } else {
        start.await
    }
    .map(drop)
}

fn schedule(engine: &Engine, it: &Fields) -> PutSchedule {
    let (when, given): (Fields, _) = (it.get("when"), it.options());
    let times = if when.has("cron") {
        Calendar::cron(&when.text("cron"))
    } else {
        Calendar::every(when.duration("every"))
    };
    let times = with_options!(times, when, [tz: text, offset: duration], |times| "cron" | "every" => times);
    with_options!(engine.schedules().put(&it.text("name"), times, MAIN, &it.value("input")), given,
        [version queue queue_key: key, overlap paused pause_on_failure priority: get,
         timeout catchup jitter queue_timeout: duration],
        |put| "search" => given.add("search", Fields::attribute, put, PutSchedule::search))
}

async fn read(run: Run<Value>) -> Answer {
    let (mut reader, mut items) = (run.read(steps::OUT, 0), Vec::new());
    while let Some(entry) = reader.next().await? {
        items.extend(entry.item);
    }
    Ok(json(items))
}

async fn list(engine: &Engine, query: &str) -> Answer {
    let (mut runs, mut ids) = (engine.list(query), Vec::new());
    while let Some(run) = runs.next().await? {
        ids.push(run.id);
    }
    Ok(json(ids))
}

async fn held(run: Run<Value>) -> Answer {
    _ = run.query(Query::<(), ()>::new("state"), &()).await; // It loads a parked run.
    loop {
        let info = run.describe().await?;
        if info.held.is_some() || info.closed_at.is_some() {
            let line = info.held_text.as_ref().and_then(|text| text.lines().next()?.split(" at ").next());
            return Ok(json(info.held.zip(line)));
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
