//! Executes the program of a run.

use crate::fields::{Fields, Program, Value, json};
use crate::{control, steps, values};
use fusee::operation::{Child, StepCall};
use fusee::options::Limit;
use fusee::{Ctx, Error, Level, Payload, Query, RemoteStep, Result, Signal, Update, Workflow};
use futures_util::FutureExt;
use futures_util::future::{Either, LocalBoxFuture, select};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::UNIX_EPOCH;

/// What the instructions of the workflow, or of one call of a handler, have in common.
#[derive(Clone)]
pub struct Branch {
    pub ctx: Ctx,
    /// It is never dropped, because a program's end must not cancel its handles.
    pub run: &'static RunState,
    pub number: u32,
    pub input: Value,
}

#[derive(Default)]
pub struct RunState {
    pub seen: RefCell<Vec<Value>>,
    pub waiting: control::Waiting,
    pub end: RefCell<Option<Fields>>,
    handles: RefCell<BTreeMap<String, &'static Handle>>,
    branches: Cell<u32>,
}

const NO_STEP: &str = "`outcome` needs the handle of a step, and must be its last use";

type Poller = Box<dyn Fn(&mut Context) -> Poll<Result<Value>>>;

/// An operation of any type, which a program may await many times.
struct Handle {
    poll: Poller,
    cancel: Box<dyn Fn()>,
    result: OnceCell<Result<Value>>,
    child: Option<Rc<RefCell<Child<Value>>>>,
    /// The instruction `outcome` takes the call out, because `StepCall::outcome` consumes it.
    step: Rc<RefCell<Option<StepCall<Value>>>>,
}

macro_rules! handle {
    ($it:expr, $operation:expr, $result:expr) => {
        handle!($it, $operation, $result, |_| None)
    };
    ($it:expr, $operation:expr, $result:expr, $child:expr) => {{
        let polled = Rc::new(RefCell::new(if $it.has("as") { $operation.start() } else { $operation }));
        let (cancelled, child) = (polled.clone(), Some(polled.clone()).and_then($child));
        let poll: Poller = Box::new(move |cx| polled.borrow_mut().poll_unpin(cx).map_ok($result));
        Handle {
            poll,
            cancel: Box::new(move || cancelled.borrow().cancel()),
            result: OnceCell::new(),
            child,
            step: Rc::default(),
        }
    }};
}

impl Handle {
    fn of_step(call: StepCall<Value>) -> Self {
        let step = Rc::new(RefCell::new(Some(call)));
        let (polled, cancelled) = (step.clone(), step.clone());
        Self {
            poll: Box::new(move |cx| polled.borrow_mut().as_mut().expect(NO_STEP).poll_unpin(cx)),
            cancel: Box::new(move || cancelled.borrow().as_ref().expect(NO_STEP).cancel()),
            result: OnceCell::new(),
            child: None,
            step,
        }
    }

    async fn get(&self) -> Result<Value> {
        poll_fn(|cx| {
            if self.result.get().is_none() {
                _ = self.result.set(ready!((self.poll)(cx)));
            }
            Poll::Ready(self.result.get().unwrap().clone())
        })
        .await
    }
}

pub fn root_of(ctx: Ctx) -> String {
    ctx.info().id.split('-').next().unwrap().into()
}

pub async fn interpret(ctx: Ctx, program: Program, input: Value) -> Result<Value> {
    let branch = Branch { ctx, run: Box::leak(Box::default()), number: 0, input };
    branch.execute(program).await?;
    let Some(end) = branch.run.end.take() else { return Ok(json(&branch.run.seen)) };
    if end.text("do") == "return" {
        return Ok(branch.value(&end, "value"));
    }
    let next = ctx.continue_as_new(Workflow::named(ctx.info().workflow), &branch.value(&end, "input"));
    if end.has("version") { next.version(end.text("version")).await } else { next.await }
}

impl Branch {
    /// Executes instructions in order, and returns the last result.
    pub fn execute(&self, program: Program) -> LocalBoxFuture<'static, Result<Value>> {
        let branch = self.clone();
        Box::pin(async move {
            let mut last = json(());
            for it in program {
                branch.take_turn(&it, || true).await?;
                if let Some(result) = branch.instruction(&it).await? {
                    branch.run.seen.borrow_mut().push(result.clone());
                    last = result;
                }
            }
            Ok(last)
        })
    }

    fn value(&self, it: &Fields, name: &str) -> Value {
        match it.key(name) {
            "$seen" => json(&self.run.seen),
            "$count" => json(self.run.seen.borrow().len()),
            "$input" => self.input.clone(),
            _ => it.value(name),
        }
    }

    fn id(&self, it: &Fields) -> String {
        it.text("id").replacen('@', &root_of(self.ctx), 1)
    }

    fn handle(&self, it: &Fields, name: &str) -> &'static Handle {
        self.run.handles.borrow()[&it.text(name)]
    }

    fn on_child<T>(&self, it: &Fields, call: impl FnOnce(&Child<Value>) -> T) -> T {
        call(&self.handle(it, "child").child.as_ref().unwrap().borrow())
    }

    async fn instruction(&self, it: &Fields) -> Result<Option<Value>> {
        let (ctx, signal, value) = (self.ctx, Signal::named(it.text("signal")), self.value(it, "value"));
        Ok(Some(match &*it.text("do") {
            "step" | "sleep" | "wait" | "completion" | "child" if !it.has("as") => {
                self.begin(it).get().await?
            }
            "offer" => {
                let deadline = ctx.sleep("", it.duration("duration"));
                self.execute(it.get("body")).await?;
                match select(deadline, ctx.wait_for(signal)).await {
                    Either::Left((ended, _)) => ended.map(|()| json("expired"))?,
                    Either::Right((value, _)) => value?,
                }
            }
            "await" => self.handle(it, "handle").get().await?,
            "outcome" => self.handle(it, "handle").step.take().expect(NO_STEP).outcome().await?,
            "condition" => {
                let size = self.run.seen.borrow().len() + it.get::<usize>("more");
                let condition = ctx.condition(|| self.run.seen.borrow().len() >= size);
                json(if it.has("timeout") {
                    condition.timeout(it.duration("timeout")).await?
                } else {
                    condition.await.map(|()| true)?
                })
            }
            "started" => self.on_child(it, Child::started).await.map(json)?,
            "send" if it.has("child") => {
                self.on_child(it, |child| child.signal(signal, &value)).await.map(json)?
            }
            "send" => ctx.signal(&self.id(it), signal, &value).await.map(json)?,
            "cancel_run" => ctx.cancel_run(&self.id(it), &it.text("reason")).await.map(json)?,
            "decode" | "encode" => json(values::convert(ctx, it).await?),
            "now" => json(format!("<{}>", ctx.now().duration_since(UNIX_EPOCH)?.as_millis())),
            "random" => json(format!("<{}>", ctx.random() * (1_u64 << 53) as f64)),
            "uuid" => json(format!("<{}>", ctx.uuid())),
            "info" => {
                json((ctx.info().id, ctx.info().ordinal, ctx.info().headers, ctx.should_continue_as_new()))
            }
            "note" => value,
            "all" | "race" | "any" | "all_settled" => self.combine(it).await?,
            _ => return self.statement(it).await.map(|()| None),
        }))
    }

    /// Executes an instruction that has no result.
    async fn statement(&self, it: &Fields) -> Result<()> {
        let (ctx, name, run) = (self.ctx, it.text("name"), self.run);
        match &*it.text("do") {
            _ if it.has("as") => {
                _ = run.handles.borrow_mut().insert(it.text("as"), Box::leak(Box::new(self.begin(it))))
            }
            "cancel" => (self.handle(it, "handle").cancel)(),
            "search" => {
                let all: Fields = it.get("attributes");
                ctx.set_search(all.0.keys().map(|name| (&**name, all.attribute(name))));
            }
            "write" => ctx.write(steps::OUT, &self.value(it, "value")),
            "status" => ctx.set_status(&it.text("text")),
            "log" => ctx.log(Level::Debug, it.text("text")),
            "patch_retired" => ctx.patch_retired(&name),
            "defer_updates" => ctx.defer_updates(),
            "on_signal" => {
                let handler = self.handler(it.clone());
                ctx.on_signal(Signal::named(it.text("signal")), async move |input| {
                    handler(input).await.map(drop)
                });
            }
            "on_query" => ctx.on_query(Query::named(name), move |input: Value| match input.get() {
                r#""bad""# => Err(Error::new("Doomed", "a bad query")),
                _ => Ok(json((input, &run.seen))),
            }),
            "on_update" => {
                let bad = it.has("rejects").then(|| it.raw("rejects").to_owned());
                let validate = move |input: &Value| {
                    if bad.as_deref() == Some(input.get()) {
                        Err(Error::new("Doomed", "a bad update"))
                    } else {
                        Ok(())
                    }
                };
                ctx.on_validated_update(Update::named(name), validate, self.handler(it.clone()));
            }
            _ => self.control(it).await?,
        }
        Ok(())
    }

    fn handler(&self, it: Fields) -> impl AsyncFn(Value) -> Result<Value> + use<> {
        let Self { ctx, run, .. } = *self;
        async move |input: Value| {
            run.seen.borrow_mut().extend((!it.is("is_silent")).then(|| input.clone()));
            run.branches.update(|count| count + 1);
            Self { ctx, run, number: run.branches.get(), input }.execute(it.or_default("body")).await
        }
    }

    fn begin(&self, it: &Fields) -> Handle {
        let (ctx, name, plan, signal) =
            (self.ctx, it.text("name"), it.clone(), Signal::<Value>::named(it.text("signal")));
        match &*it.text("do") {
            "sleep" if it.has("until_ms") => handle!(it, ctx.sleep_until(&name, it.time("until_ms")), json),
            "sleep" => handle!(it, ctx.sleep(&name, it.duration("duration")), json),
            "wait" if it.has("timeout") => {
                handle!(it, ctx.wait_for(signal).timeout(it.duration("timeout")), |got| got
                    .unwrap_or(json("timed out")))
            }
            "wait" => handle!(it, ctx.wait_for(signal), json),
            "completion" => {
                let completion = ctx.completion::<Value, _>(&name, move |step, token| {
                    steps::hand_out(step, plan.clone(), token)
                });
                handle!(
                    it,
                    with_options!(completion, it.options(), [timeout heartbeat: duration, retry: retry]),
                    json
                )
            }
            _ if it.has("input") => self.begin_with(it, &self.value(it, "input")),
            _ => self.begin_with(it, &()),
        }
    }

    /// Begins a step or a child.
    fn begin_with<I: Payload>(&self, it: &Fields, input: &I) -> Handle {
        let (ctx, given, plan) = (self.ctx, it.options(), it.clone());
        if it.text("do") == "child" {
            let child =
                ctx.child(Workflow::<I, Value>::named(it.text("workflow")), &self.id(it), input).version("1");
            let child = with_options!(child, given,
                [version queue queue_key: key, close_policy on_cancel on_conflict reuse priority: get,
                 timeout delay queue_timeout debounce debounce_max: duration],
                |child| "memo" => given.add("memo", Fields::plain, child, Child::memo),
                "search" => given.add("search", Fields::attribute, child, Child::search));
            return handle!(it, child, json, Some);
        }
        let step = if given.has("pool") {
            ctx.remote(RemoteStep::named(given.text("pool"), it.text("name")), input)
        } else {
            ctx.step(&it.text("name"), move |step, input| steps::run(step, plan.clone(), json(input)), input)
        };
        let limit_of = |given: &Fields| {
            let limit = Limit::new(&given.text("name"), given.get("size")).key(ctx.info().id);
            with_options!(limit, given, [per: duration, burst: get], |limit| "name" | "size" => limit)
        };
        let step = with_options!(step, given, [timeout heartbeat: duration, retry: retry, read_only on_cancel: get],
            |step| "pool" => step,
            "limits" => given.get::<Program>("limits").iter().fold(step, |step, one| step.limit(limit_of(one))));
        Handle::of_step(if it.has("as") { step.start() } else { step })
    }
}
