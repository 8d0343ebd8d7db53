//! The instructions for the flow of control.

use crate::fields::{Fields, Program, Value, json, names_of};
use crate::interpreter::Branch;
use fusee::operation::Task;
use fusee::{Error, Result};
use futures_util::future::select_all;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

/// By branch and rank, whether each instruction that waits for its turn is ready.
pub type Waiting = RefCell<BTreeMap<(u32, u32), Box<dyn Fn() -> bool>>>;

impl Branch {
    /// Waits until the code is at rest, and no instruction of a lower rank is ready.
    pub async fn take_turn(&self, it: &Fields, is_ready: impl Fn() -> bool + 'static) -> Result<()> {
        let Some(rank) = it.get("rank") else { return Ok(()) };
        let (own, waiting, was_asked) = ((self.number, rank), &self.run.waiting, Cell::new(false));
        waiting.borrow_mut().insert(own, Box::new(is_ready));
        let first = || waiting.borrow().iter().find_map(|(key, is_ready)| is_ready().then_some(*key));
        let outcome = self.ctx.condition(|| was_asked.replace(true) && first() == Some(own)).await;
        waiting.borrow_mut().remove(&own);
        outcome
    }

    async fn block(&self, it: &Fields, name: &str) -> Result<()> {
        self.execute(it.or_default(name)).await.map(drop)
    }

    pub async fn control(&self, it: &Fields) -> Result<()> {
        let side = |holds| if holds { "then" } else { "else" };
        match &*it.text("do") {
            "raise" if it.is("holds") => std::panic::resume_unwind(Box::new(Error::new("Bug", "a bug"))),
            "raise" => Err(Error::new("Doomed", it.text("message"))),
            "return" | "continue" => {
                self.run.end.replace(Some(it.clone()));
                Ok(())
            }
            "if_input" => self.block(it, side(self.input.get() == it.raw("equals"))).await,
            "patched" => self.block(it, side(self.ctx.patched(&it.text("name")))).await,
            "try" => self.attempt(it).await,
            "shield" => {
                let body = self.execute(it.get("body"));
                self.ctx.shield(|| body).await.and(self.ctx.take_cancellation())
            }
            "group" => self.group(it).await,
            other => panic!("there is no instruction {other}"),
        }
    }

    async fn attempt(&self, it: &Fields) -> Result<()> {
        let Err(error) = self.block(it, "body").await else { return Ok(()) };
        let swallows_errors = it.key("swallows") == "errors";
        if swallows_errors && error.is_cancelled() {
            return Err(error);
        }
        self.take_turn(it, || true).await?;
        self.run.seen.borrow_mut().push(json(names_of(&error)));
        self.block(it, "cleanup").await?;
        if swallows_errors || it.is("swallows") { Ok(()) } else { Err(error) }
    }

    pub async fn combine(&self, it: &Fields) -> Result<Value> {
        let (ctx, kind) = (self.ctx, it.text("do"));
        let mut parts: Vec<_> =
            it.get::<Vec<Program>>("parts").into_iter().map(|part| ctx.spawn(self.execute(part))).collect();
        if it.is("cancels") {
            return ctx.race(parts).await;
        }
        let (mut results, mut indexes, mut cancellation) =
            (vec![json(()); parts.len()], Vec::from_iter(0..parts.len()), Ok(()));
        while !parts.is_empty() {
            let (outcome, place, others) = select_all(parts).await;
            let is_cancelled = ctx.is_cancelled(); // Having asked, this code may go on after a cancellation.
            if kind == "race" || kind == if outcome.is_ok() { "any" } else { "all" } {
                others.into_iter().for_each(Task::detach);
                return outcome;
            }
            parts = others;
            if outcome.as_ref().is_err_and(|error| error.is_cancelled() && is_cancelled) {
                cancellation = outcome.clone().map(drop);
            }
            results[indexes.swap_remove(place)] = outcome.unwrap_or_else(|error| json(names_of(&error)));
        }
        cancellation.and(ctx.take_cancellation())?;
        if kind == "any" {
            Err(Error::new("AggregateError", "All promises were rejected"))
        } else {
            Ok(json(results))
        }
    }

    async fn group(&self, it: &Fields) -> Result<()> {
        let (until, failures) = (it.text("until"), Rc::new(RefCell::new(BTreeMap::new())));
        let start = |(index, part)| {
            let (body, failures) = (self.execute(part), failures.clone());
            self.ctx.spawn(async move {
                let failure = body.await.err().filter(|error| !error.is_cancelled());
                failures.borrow_mut().extend(failure.map(|error| (index, error)));
                Ok(())
            })
        };
        let parts =
            &*Vec::from_iter(it.get::<Vec<Program>>("parts").into_iter().enumerate().map(start)).leak();
        let (have_ended, failed) = (move || parts.iter().all(Task::is_finished), failures.clone());
        let is_decided = move || {
            have_ended()
                || until == "first" && parts.iter().any(Task::is_finished)
                || until == "error" && !failed.borrow().is_empty()
        };
        let mut outcome = self.take_turn(it, is_decided).await;
        parts.iter().for_each(Task::cancel);
        while !have_ended() {
            outcome = self.take_turn(it, have_ended).await.and(outcome);
        }
        outcome.and(failures.take().into_values().next().map_or(Ok(()), Err))
    }
}
