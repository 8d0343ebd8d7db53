//! Tasks and shields, and the calls that wait for several tasks.

use super::Ctx;
use super::map_limit::MapLimit;
use super::operation::Task;
use super::scheduler::Role;
use crate::diagnostics::lock;
use crate::{Error, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::future::{pending, poll_fn};
use std::panic::Location;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

impl<S: 'static> Ctx<S> {
    /// Starts a task, which begins once the caller waits. A cancellation of the caller reaches it too.
    ///
    /// The tasks of a run take turns on one thread, so they can share an `Rc<RefCell<T>>`.
    #[track_caller]
    pub fn spawn<T: 'static>(&self, task: impl Future<Output = Result<T>> + 'static) -> Task<T> {
        Task::new(self.execution(), Role::Spawned, task, Location::caller()).start()
    }

    /// Runs code that no cancellation reaches. The shield begins when you await, start or detach it. It
    /// then goes on even if you drop it, and the run waits for it.
    ///
    /// The shield returns the outcome of its code. If the caller was cancelled meanwhile, the caller's next
    /// operation fails.
    ///
    /// ```
    /// # use fusee::{Ctx, Result, Step};
    /// # async fn charge(_: Step, _: i64) -> Result<()> { Ok(()) }
    /// # async fn ship(_: Step, _: ()) -> Result<()> { Ok(()) }
    /// async fn sell(ctx: Ctx, cents: i64) -> Result<()> {
    ///     ctx.shield(move || ctx.step("charge", charge, &cents)).await?;
    ///     let shipped = ctx.step("ship", ship, &()).await;
    ///     if shipped.is_err() {
    ///         ctx.shield(move || ctx.step("refund", charge, &-cents)).await?;
    ///     }
    ///     shipped
    /// }
    /// ```
    #[track_caller]
    pub fn shield<T: 'static, F: Future<Output = Result<T>>>(
        &self,
        code: impl FnOnce() -> F + 'static,
    ) -> Task<T> {
        Task::new(self.execution(), Role::Shield, async move { code().await }, Location::caller())
    }

    /// Returns the earliest outcome of some tasks. It first cancels the others, and waits for their cleanup.
    #[track_caller]
    pub fn race<T: 'static>(&self, tasks: impl IntoIterator<Item = Task<T>>) -> Task<T> {
        let (ctx, site, mut group) = (*self, Location::caller(), Group::of(tasks));
        self.supervise(async move {
            let Some((_, outcome)) = group.next().await else {
                ctx.execution().refuse("a race without tasks", site);
                return pending().await;
            };
            group.stop(outcome).await
        })
    }

    /// Returns the results of some tasks in their order. At the first error it cancels the others, waits
    /// for their cleanup, and returns that error.
    #[track_caller]
    pub fn all<T: 'static>(&self, tasks: impl IntoIterator<Item = Task<T>>) -> Task<Vec<T>> {
        self.supervise(Group::of(tasks).collect(|_| Ok(None)))
    }

    /// Calls a function for each item, in at most `limit` tasks at a time. It treats results and errors as
    /// [`Self::all`] does, and begins no item after an error or a cancellation.
    ///
    /// ```
    /// # use fusee::{Ctx, Result, Step};
    /// # async fn charge(_: Step, cents: u64) -> Result<u64> { Ok(cents) }
    /// async fn charge_all(ctx: Ctx, amounts: Vec<u64>) -> Result<Vec<u64>> {
    ///     ctx.map(amounts, 8, async move |cents| ctx.step("charge", charge, &cents).await).await
    /// }
    /// ```
    #[track_caller]
    pub fn map<I: 'static, T: 'static>(
        &self,
        items: impl IntoIterator<Item = I>,
        limit: usize,
        function: impl AsyncFn(I) -> Result<T> + 'static,
    ) -> Task<Vec<T>> {
        let (ctx, execution, site) = (*self, self.execution(), Location::caller());
        let (mut items, function) = (Vec::from_iter(items).into_iter(), Rc::new(function));
        if limit == 0 && items.len() > 0 {
            execution.refuse("a map with the limit 0", site);
        }
        let mut limit = MapLimit::new(limit, items.len());
        self.supervise(Group::of([]).collect(move |running| {
            let has_room = items.len() > 0 && running < limit.next(&execution, site);
            let Some(item) = has_room.then(|| items.next()).flatten() else { return Ok(None) };
            ctx.take_cancellation()?;
            let function = function.clone();
            Ok(Some(
                Task::new(execution.clone(), Role::Spawned, async move { function(item).await }, site)
                    .start(),
            ))
        }))
    }

    #[track_caller]
    fn supervise<T: 'static>(&self, code: impl Future<Output = Result<T>> + 'static) -> Task<T> {
        Task::new(self.execution(), Role::Group, code, Location::caller())
    }
}

/// Some tasks that end in any order. It polls only those that were woken, so that many tasks stay cheap.
struct Group<T> {
    running: BTreeMap<usize, Task<T>>,
    count: usize,
    woken: Arc<Mutex<BTreeSet<usize>>>,
}

struct MemberWaker {
    index: usize,
    woken: Arc<Mutex<BTreeSet<usize>>>,
    group: Waker,
}

impl Wake for MemberWaker {
    fn wake(self: Arc<Self>) {
        lock(&self.woken).insert(self.index);
        self.group.wake_by_ref();
    }
}

impl<T: 'static> Group<T> {
    fn of(tasks: impl IntoIterator<Item = Task<T>>) -> Self {
        let mut group = Self { running: BTreeMap::new(), count: 0, woken: Arc::default() };
        tasks.into_iter().for_each(|task| group.add(task));
        group
    }

    fn add(&mut self, task: Task<T>) {
        self.running.insert(self.count, task);
        lock(&self.woken).insert(self.count);
        self.count += 1;
    }

    async fn next(&mut self) -> Option<(usize, Result<T>)> {
        poll_fn(|cx| {
            while !self.running.is_empty() {
                let Some(index) = lock(&self.woken).pop_first() else { return Poll::Pending };
                let waker = Waker::from(Arc::new(MemberWaker {
                    index,
                    woken: self.woken.clone(),
                    group: cx.waker().clone(),
                }));
                if let Some(task) = self.running.get_mut(&index)
                    && let Poll::Ready(outcome) = Pin::new(task).poll(&mut Context::from_waker(&waker))
                {
                    self.running.remove(&index);
                    return Poll::Ready(Some((index, outcome)));
                }
            }
            Poll::Ready(None)
        })
        .await
    }

    /// Returns all results. The function gets the number of running tasks, and may add one.
    async fn collect(mut self, mut more: impl FnMut(usize) -> Result<Option<Task<T>>>) -> Result<Vec<T>> {
        let mut results = BTreeMap::new();
        let error: Error = loop {
            match more(self.running.len()) {
                Ok(Some(task)) => self.add(task),
                Err(error) => break error,
                Ok(None) => match self.next().await {
                    Some((index, Ok(value))) => _ = results.insert(index, value),
                    Some((_, Err(error))) => break error,
                    None => return Ok(results.into_values().collect()),
                },
            }
        };
        self.stop(Err(error)).await
    }

    /// Cancels the tasks and waits for them. A failed cleanup outranks an outcome that is a cancellation.
    async fn stop<R>(self, mut outcome: Result<R>) -> Result<R> {
        let cancelled = Vec::from_iter(self.running.values().map(|task| task.handle.cancel()));
        for (mut task, cleans_up) in self.running.into_values().zip(cancelled) {
            match (&mut task).await {
                Err(error) if error.is_cancelled() => {}
                Err(error) if outcome.as_ref().is_err_and(|first| first.is_cancelled()) => {
                    outcome = Err(error)
                }
                Err(error) if cleans_up => {
                    let text = format!(
                        "the task of {} loses its error ({error}) to an earlier outcome",
                        task.handle.site
                    );
                    task.handle.execution.state().warnings.push(("unawaited-failure", text));
                }
                _ => {}
            }
        }
        outcome
    }
}
