//! Signals, queries, updates and streams.

use super::harness::*;
use super::services::*;
use fusee::testing::TestEngine;
use fusee::{Config, Ctx, Query, Result, Signal, Step, Stream, Update, Workflow, kind};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::rc::Rc;

pub fn define(config: Config) -> Config {
    config
        .workflow(EXPENSE.define(expense))
        .workflow(TICKET.define(ticket))
        .workflow(DIGEST.define(digest))
        .workflow(RELEASE.define(release))
        .workflow(CART.define(cart))
        .workflow(ALARM.define(alarm))
        .workflow(MUTEX.define(mutex))
        .workflow(MIGRATE.define(migrate))
        .workflow(BUILD.define(build))
        .workflow(CHAT.define(chat))
}

pub const EXPENSE: Workflow<u64, String> = Workflow::new("expense");
pub const APPROVE: Signal<Approval> = Signal::new("approve");

#[derive(Debug, Serialize, Deserialize)]
pub struct Approval {
    pub by: String,
    pub note: Option<String>,
}

/// Waits for an approval, and expires without one.
async fn expense(ctx: Ctx, _cents: u64) -> Result<String> {
    let approval = ctx.wait_for(APPROVE).timeout(3 * DAY).await?;
    Ok(approval.map_or("expired".into(), |approval| format!("approved by {}", approval.by)))
}

pub async fn approval_with_a_timeout(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, EXPENSE, 990).await?, "expired");
    Ok(())
}

pub async fn a_newer_sender(engine: &TestEngine) -> Result<()> {
    let run = start(engine, EXPENSE, 990).await?;
    run.signal(Signal::new("approve"), &serde_json::json!({"by": "ann", "channel": "web"})).await?;
    assert_eq!(run.result().await?, "approved by ann");
    Ok(())
}

const TICKET: Workflow<String, String> = Workflow::new("ticket");
const ANSWER: Signal<String> = Signal::new("answer");

/// Escalates after a day, and then keeps waiting for the answer.
async fn ticket(ctx: Ctx, subject: String) -> Result<String> {
    let mut answer = ctx.wait_for(ANSWER);
    tokio::select! {
        answer = &mut answer => return answer,
        day = ctx.sleep("day", DAY) => day?,
    }
    ctx.step("escalate", slow_service, &subject).await?;
    answer.await
}

pub async fn signal_or_timer(engine: &TestEngine) -> Result<()> {
    let run = start(engine, TICKET, "printer".into()).await?;
    wait(engine, DAY + MINUTE).await;
    run.signal(ANSWER, &"restart it".into()).await?;
    assert_eq!([run.result().await?, performed(engine, "escalate").await], ["restart it", "printer"]);
    Ok(())
}

const DIGEST: Workflow<(), String> = Workflow::new("digest");
const EVENT: Signal<String> = Signal::new("event");

/// Collects events until an hour passes without one.
async fn digest(ctx: Ctx, (): ()) -> Result<String> {
    let mut events = Vec::new();
    while let Some(event) = ctx.wait_for(EVENT).timeout(HOUR).await? {
        events.push(event);
    }
    ctx.step("mail", service, &events.join(" ")).await
}

pub async fn signal_with_start(engine: &TestEngine) -> Result<()> {
    for event in words("like reply") {
        engine.start(DIGEST, "ann", &()).with_signal(EVENT, &event).await?;
        wait(engine, MINUTE).await;
    }
    assert_eq!(engine.get(DIGEST, "ann").result().await?, "mail(like reply)");
    Ok(())
}

const RELEASE: Workflow<usize, Vec<String>> = Workflow::new("release");
const VOTE: Signal<String> = Signal::new("vote");
const VOTERS: Query<(), Vec<String>> = Query::new("voters");

/// Waits until enough people have voted, and shows who has.
async fn release(ctx: Ctx, quorum: usize) -> Result<Vec<String>> {
    let voters = Rc::new(RefCell::new(Vec::new()));
    let (shown, changed) = (voters.clone(), voters.clone());
    ctx.on_query(VOTERS, move |()| Ok(shown.borrow().clone()));
    ctx.on_signal(VOTE, async move |name| {
        changed.borrow_mut().push(name);
        Ok(())
    });
    ctx.condition(|| voters.borrow().len() >= quorum).timeout(DAY).await?;
    Ok(voters.borrow().clone())
}

pub async fn handlers_and_a_query(engine: &TestEngine) -> Result<()> {
    let run = start(engine, RELEASE, 2).await?;
    run.signal(VOTE, &"ann".into()).await?;
    wait(engine, MINUTE).await;
    assert_eq!(run.query(VOTERS, &()).await?, ["ann"]);
    run.signal(VOTE, &"bo".into()).await?;
    assert_eq!(run.result().await?, ["ann", "bo"]);
    Ok(())
}

const CART: Workflow<(), Vec<String>> = Workflow::new("cart");
const ADD: Update<String, usize> = Update::new("add");
const BUY: Signal<()> = Signal::new("buy");

/// Takes updates, and rejects those that are invalid.
async fn cart(ctx: Ctx, (): ()) -> Result<Vec<String>> {
    let items = Rc::new(RefCell::new(Vec::new()));
    let changed = items.clone();
    let validate = |item: &String| if item.is_empty() { Err("the item needs a name".into()) } else { Ok(()) };
    ctx.on_validated_update(ADD, validate, async move |item| {
        let reservation = ctx.step("reserve", service, &item).await?;
        changed.borrow_mut().push(reservation);
        Ok(changed.borrow().len())
    });
    ctx.wait_for(BUY).await?;
    ctx.condition(|| ctx.handlers_done()).await?;
    Ok(items.take())
}

pub async fn updates(engine: &TestEngine) -> Result<()> {
    let (run, count) = engine.start(CART, "cart", &()).with_update(ADD, &"tea".into()).await?;
    engine.crash().await;
    assert!(run.update(ADD, &String::new()).await.unwrap_err().is(kind::UPDATE_REJECTED));
    run.update(ADD, &"cup".into()).accepted().await?;
    run.signal(BUY, &()).await?;
    assert_eq!((count, run.result().await?), (1, words("reserve(tea) reserve(cup)")));
    Ok(())
}

const ALARM: Workflow<u32, u64> = Workflow::new("alarm");
const SNOOZE: Signal<u32> = Signal::new("snooze");

/// Has a timer that a signal can move. It returns the hours that have passed.
async fn alarm(ctx: Ctx, mut hours: u32) -> Result<u64> {
    let began = ctx.now();
    loop {
        tokio::select! {
            more = ctx.wait_for(SNOOZE) => hours += more?,
            ring = ctx.sleep_until("alarm", began + hours * HOUR) => break ring?,
        }
    }
    Ok(ctx.now().duration_since(began)?.as_secs() / 3600)
}

pub async fn updatable_timer(engine: &TestEngine) -> Result<()> {
    let run = start(engine, ALARM, 2).await?;
    run.signal(SNOOZE, &3).await?;
    assert_eq!(run.result().await?, 5);
    Ok(())
}

const MUTEX: Workflow<(), u32> = Workflow::new("mutex");
const MIGRATE: Workflow<(), ()> = Workflow::new("migrate");
const LOCK: Signal<String> = Signal::new("lock");
const GRANTED: Signal<()> = Signal::new("granted");
const UNLOCK: Signal<()> = Signal::new("unlock");

/// Grants its lock to one other run at a time.
async fn mutex(ctx: Ctx, (): ()) -> Result<u32> {
    let mut grants = 0;
    while let Some(holder) = ctx.wait_for(LOCK).timeout(HOUR).await? {
        ctx.signal(&holder, GRANTED, &()).await?;
        ctx.wait_for(UNLOCK).await?;
        grants += 1;
    }
    Ok(grants)
}

async fn migrate(ctx: Ctx, (): ()) -> Result<()> {
    ctx.signal("mutex", LOCK, &ctx.info().id).await?;
    ctx.wait_for(GRANTED).await?;
    let work = async {
        ctx.step("migrate", service, &"begin".into()).await?;
        ctx.step("migrate", service, &"end".into()).await
    };
    work.await.and(ctx.signal("mutex", UNLOCK, &()).await)
}

pub async fn lock(engine: &TestEngine) -> Result<()> {
    let run = start(engine, MUTEX, ()).await?;
    for id in ["first", "second"] {
        engine.start(MIGRATE, id, &()).await?;
    }
    engine.crash().await;
    assert_eq!((run.result().await?, &*performed(engine, "migrate").await), (2, "begin end begin end"));
    Ok(())
}

const BUILD: Workflow<Vec<String>, ()> = Workflow::new("build");
const PROGRESS: Stream<String> = Stream::new("progress");

/// Shows its progress as a status, a search attribute and a stream.
async fn build(ctx: Ctx, stages: Vec<String>) -> Result<()> {
    for stage in stages {
        ctx.set_status(&format!("running {stage}"));
        ctx.set_search([("stage", stage.as_str().into())]);
        ctx.write(PROGRESS, &ctx.step("run", service, &stage).await?);
    }
    Ok(())
}

pub async fn progress(engine: &TestEngine) -> Result<()> {
    let (mut reader, mut lines) =
        (start(engine, BUILD, words("lint test")).await?.read(PROGRESS, 0), Vec::new());
    while let Some(entry) = reader.next().await? {
        lines.extend(entry.item);
    }
    assert_eq!(lines, ["run(lint)", "run(test)"]);
    Ok(())
}

const CHAT: Workflow<Vec<String>, ()> = Workflow::new("chat");
const WORDS: Stream<String> = Stream::new("words");

/// Streams its answer from a step. If the step runs again, its reader starts over.
async fn chat(ctx: Ctx, answer: Vec<String>) -> Result<()> {
    ctx.step("answer", speak, &answer).await
}

async fn speak(step: Step, answer: Vec<String>) -> Result<()> {
    for word in answer {
        step.write(WORDS, &word).await?;
        service(step.clone(), word).await?;
    }
    Ok(())
}

pub async fn stream_from_a_step(engine: &TestEngine) -> Result<()> {
    let (mut reader, mut answer) =
        (start(engine, CHAT, words("tea is ready")).await?.read(WORDS, 0), Vec::new());
    while let Some(entry) = reader.next().await? {
        match entry.item {
            Some(word) => answer.push(word),
            None => answer.clear(),
        }
    }
    assert_eq!(answer, ["tea", "is", "ready"]);
    Ok(())
}
