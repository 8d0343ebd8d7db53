//! What a cancellation or the drop of a future reaches. Stored runs depend on these rules too.

use super::execution::State;
use super::scheduler::{Id, MAIN, Promise, Role};
use crate::{Failure, kind};
use std::collections::BTreeSet;

impl State {
    /// Cancels a pending promise and all below it, in the order of their calls.
    pub fn cancel_tree(&mut self, id: Id, reason: &str) {
        let text = if id == MAIN { "the run was cancelled" } else { "the call was cancelled" };
        self.cancel_with(
            id,
            &Failure::new(kind::CANCELLED, if reason.is_empty() { text } else { reason }),
            reason,
        );
    }

    pub fn cancel_with(&mut self, top: Id, cancellation: &Failure, reason: &str) {
        self.counter += 1;
        let now = self.counter;
        let is_reached = |&id: &Id| {
            let promise = &self.promises[&id];
            !self.is_shield(id) && (id == top || !promise.is_abandoned || promise.waker.is_some())
        };
        let reached: BTreeSet<_> = self.below(top).chain([top]).filter(is_reached).collect();
        reached.iter().for_each(|&id| self.note_branches(id));
        for id in reached {
            self.promise(id).cancelled_at.get_or_insert(now);
            if let Some(task) = self.tasks.get_mut(&id) {
                task.cancellation = Some(cancellation.clone());
                self.interrupted.entry(id).or_insert(now);
            } else {
                self.withdraw(id, reason);
                self.settle(id, Err(cancellation.clone()));
            }
        }
    }

    pub fn can_cancel(&self, id: Id) -> bool {
        self.promises.get(&id).is_some_and(|one| one.outcome.is_none() && one.cancelled_at.is_none())
            && !self.is_shield(id)
    }

    /// Cancels a promise if its task has a cancellation that no call has returned yet.
    pub fn pass_interruption(&mut self, id: Id) {
        let owner = self.promises[&id]
            .owner
            .filter(|owner| self.interrupted.contains_key(owner) && self.can_cancel(id));
        if let Some(owner) = owner
            && let Some(cancellation) = self.tasks[&owner].cancellation.clone()
        {
            self.task(owner).branches.inform();
            self.cancel_with(id, &cancellation, "");
        }
    }

    fn outlives_its_future(&self, promise: &Promise) -> bool {
        promise.is_abandoned || promise.kind == "child" && self.next.is_some()
    }

    /// Gives up the outcome of a promise whose future is dropped, and cancels it unless it goes on.
    pub fn release(&mut self, id: Id, is_detached: bool) {
        let goes_on = is_detached || self.outlives_its_future(&self.promises[&id]);
        let Promise { kind, site, cancelled_at, .. } = self.promises[&id];
        let was_awaited = self.promise(id).waker.take().is_some();
        let has_effects = matches!(kind, "step" | "completion" | "child" | "send" | "cancel_run");
        let is_unstarted =
            self.tasks.get(&id).is_some_and(|task| !task.has_begun || task.role == Role::Group);
        // After another outcome, it may have lost a `select!` that has never polled it.
        let is_ignored = !(goes_on || was_awaited || cancelled_at.is_some()) && self.polls.is_fresh(id);
        if (has_effects || is_unstarted) && is_ignored {
            self.warnings.push(("unawaited-operation", format!(
                "the {kind} of {site} was started but never awaited, and dropping it cancels what is left \
                 of it; await it, or call `detach` or `cancel`"
            )));
        }
        self.promise(id).is_detached = true;
        if let Some((order, _)) = self.promises[&id].outcome {
            self.give_back(id);
            let has_lost_race = cancelled_at.is_none()
                && (was_awaited || self.polls.taken.is_some_and(|winner| winner < order));
            if has_lost_race { _ = self.remove(id) } else { self.discard(id) }
        } else if goes_on && kind == "child" {
            self.set_owner(id, None); // Only its close policy applies now.
        } else if !goes_on && self.can_cancel(id) {
            // The task that awaits such a child gets its cancellation, but the host does not.
            let awaited = self
                .below(id)
                .map(|id| &self.promises[&id])
                .filter(|one| one.waker.is_some() || !one.is_abandoned);
            for operation in
                Vec::from_iter(awaited.filter(|one| self.outlives_its_future(one)).map(|one| one.operation))
            {
                self.operations.remove(&operation);
            }
            self.cancel_tree(id, "");
        }
    }

    /// Returns a cancelled task that waits only for a channel or a lock. It waits as long as cleanup or an
    /// earlier step is under way, because that code may hold the lock, and the task may have to clean up too.
    pub fn find_stuck_task(&mut self) -> Option<Id> {
        let is_stuck = |id: &Id| {
            self.tasks[id].code.is_some()
                && self.tasks[id].members.iter().all(|id| self.promises[id].is_abandoned)
        };
        let is_run_cancelled = self.tasks[&MAIN].cancellation.is_some();
        // One that has only waited, such as the loser of a race with a timer, must take no further item.
        if let Some(&id) =
            self.interrupted.keys().rfind(|id| !is_run_cancelled && !self.tasks[id].has_acted && is_stuck(id))
        {
            return Some(id);
        }
        let (&id, &since) = self.interrupted.iter().rfind(|(id, _)| is_stuck(id))?;
        let is_under_way = |other: &Id| {
            let promise = &self.promises[other];
            let cleans_up = |task| self.is_shield(task) || self.tasks[&task].cancellation.is_some();
            promise.kind == "step" && (*other < since || is_run_cancelled)
                || !promise.is_abandoned && self.lineage(*other).skip(1).any(cleans_up)
        };
        (!self.operations.values().any(is_under_way)).then_some(id)
    }
}
