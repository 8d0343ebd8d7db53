//! Lets a signal win a `select!` or a race against a timer or a child that has ended after its arrival.
//!
//! A new wait gets a buffered signal only in a later turn. So an outcome of an earlier turn is *held back*
//! while the host lets the older signals catch up.

use super::execution::{Execution, State};
use super::polls::Plan;
use super::scheduler::{Id, Promise};
use crate::incoming::Event;
use crate::outgoing;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Races {
    /// The run has format level 9.
    pub is_on: bool,
    /// How many signals had arrived before the newest timer or child.
    newest: u64,
    /// How many signals had arrived before the event of this turn.
    pub signals_before: u64,
    /// By the host's ID of a catch-up, the promise that it holds back and the task that has polled that.
    held_back: BTreeMap<u64, (Id, Id)>,
}

impl Races {
    pub fn new(begin: &Event) -> Self {
        Self { is_on: begin.format_level >= 9, ..Self::default() }
    }

    pub fn note(&mut self, event: &Event) {
        self.newest = self.newest.max(event.signals);
        let is_signal = self.is_on && event.r#type == "result" && event.number > 0;
        self.signals_before = if is_signal { event.number - 1 } else { self.newest };
    }

    pub fn holds_back(&self, id: Id) -> bool {
        self.held_back.values().any(|&(held, _)| held == id)
    }
}

impl State {
    /// Holds back an outcome that a task is about to take, if the code has a new wait. Reports whether it has.
    pub fn hold_back(&mut self, execution: &Execution, id: Id, task: Id) -> bool {
        let Promise { signals_before, settled_in, site, kind, .. } = self.promises[&id];
        if signals_before == 0 || settled_in == self.turns || kind == "step" || self.next.is_some() {
            return false;
        }
        let may_wait = |plan: &Plan| match plan {
            Plan::Command(command, _) => command.tag == "wait",
            Plan::Task(..) => true,
        };
        let has_new_wait = self.plans.values().any(may_wait)
            || self.commands.iter().any(|command| command.tag == "wait")
            || execution.ready.borrow().iter().any(|id| self.tasks.get(id).is_some_and(|one| !one.has_begun));
        if !has_new_wait || self.tasks[&task].cancellation.is_some() {
            return false;
        }
        self.last_operation += 1;
        let operation = self.last_operation;
        self.give(outgoing::sleep_command().after_signals(signals_before).id(operation), site);
        self.races.held_back.insert(operation, (id, task));
        self.promises[&id].rank().map(|rank| self.untaken.remove(&rank));
        self.granted.take_if(|granted| *granted == id);
        true
    }

    /// Makes the outcome ready that an operation has held back, if it is a catch-up.
    pub fn end_catch_up(&mut self, operation: u64) {
        let Some((id, _)) = self.races.held_back.remove(&operation) else { return };
        let Some(promise) = self.promises.get_mut(&id) else { return };
        promise.settled_in = self.turns;
        promise.waker.iter().for_each(|waker| waker.wake_by_ref());
        self.untaken.extend(promise.rank());
    }

    /// Cancels the catch-ups of a task that takes a signal or a task's outcome, which has thus won.
    pub fn cancel_catch_ups(&mut self, task: Id, winner: &Promise) {
        if self.races.held_back.is_empty() || !matches!(winner.kind, "wait" | "task") {
            return;
        }
        let own = self.races.held_back.iter().filter(|(_, (_, poller))| *poller == task);
        for (operation, (id, _)) in Vec::from_iter(own.map(|(operation, held)| (*operation, *held))) {
            let settled_in = self.promises.get(&id).map(|promise| promise.settled_in);
            self.give(outgoing::cancel_command().id(operation), winner.site);
            self.end_catch_up(operation);
            // The next wait may find another signal that is older.
            self.promises.entry(id).and_modify(|promise| promise.settled_in = settled_in.unwrap_or_default());
        }
    }

    /// Puts a wait with a signal ahead of the untaken outcomes, if all of them have arrived after the signal.
    pub fn prefer_if_oldest(&mut self, id: Id, number: u64) {
        let mut others = self.promises.iter().filter(|(other, one)| **other != id && one.outcome.is_some());
        if number <= self.races.newest && others.all(|(_, one)| one.signals_before >= number) {
            self.prefer(id);
        }
    }
}
