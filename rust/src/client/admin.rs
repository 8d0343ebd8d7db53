//! Schedules, queues and limits.

use super::Client;
use super::request::Request;
use super::start::Input;
use crate::fields::Field;
use crate::options::Calendar;
use crate::report::{BackfillResult, LimitInfo, QueueInfo, ScheduleInfo, ScheduleSummary};
use crate::{Failure, Payload, Timestamp, Workflow, values};
use std::time::SystemTime;

/// The calls for an engine's schedules.
#[derive(Clone, Copy, Debug)]
pub struct Schedules<'a>(&'a Client);

/// The calls for an engine's queues.
#[derive(Clone, Copy, Debug)]
pub struct Queues<'a>(&'a Client);

/// The calls for an engine's limits.
#[derive(Clone, Copy, Debug)]
pub struct Limits<'a>(&'a Client);

impl Client {
    /// Returns the calls for the engine's schedules.
    pub fn schedules(&self) -> Schedules<'_> {
        Schedules(self)
    }

    /// Returns the calls for the engine's queues.
    pub fn queues(&self) -> Queues<'_> {
        Queues(self)
    }

    /// Returns the calls for the engine's limits.
    pub fn limits(&self) -> Limits<'_> {
        Limits(self)
    }
}

calls! {
    /// The whole definition of a schedule.
    PutSchedule { input: Input } -> () = |call| call.request.field("input", call.input.arguments()).send().await.map(drop);
    /// An extra run of a schedule. Awaiting it returns the run's ID, unless the overlap policy starts none.
    Trigger {} -> Option<String> = |call| call.request.send().await?.get("id");
    /// The runs of a schedule's past times.
    Backfill {} -> BackfillResult = |call| call.request.report().await;
    /// The new bounds of a queue. The other bounds keep their values.
    SetQueue {} -> () = |call| call.request.send().await.map(drop);
    /// The new size of a limit.
    SetLimit {} -> () = |call| call.request.send().await.map(drop);
}
body_options!(PutSchedule, Trigger, Backfill, SetQueue, SetLimit);

impl PutSchedule {
    /// Adds further times.
    pub fn also(self, when: Calendar) -> Self {
        self.option("when", vec![when])
    }

    /// Passes the fields of the input as the arguments of a workflow in Python.
    pub fn named_arguments(mut self) -> Self {
        self.input.is_named = true;
        self
    }
}

impl Schedules<'_> {
    /// Creates or replaces a schedule that starts a workflow at the times of a calendar.
    ///
    /// ```
    /// # use fusee::options::{Calendar, Overlap};
    /// # use fusee::{Client, Result, Workflow};
    /// const SUMMARY: Workflow<String, ()> = Workflow::new("summary");
    ///
    /// async fn plan(client: &Client) -> Result<()> {
    ///     let when = Calendar::cron("30 2 * * *").tz("Europe/Berlin");
    ///     client.schedules().put("nightly", when, SUMMARY, &"eu".into()).overlap(Overlap::BufferAll).await?;
    ///     Ok(())
    /// }
    /// ```
    pub fn put<I: Payload, O>(
        self,
        name: &str,
        when: Calendar,
        workflow: Workflow<I, O>,
        input: &I,
    ) -> PutSchedule {
        let mut request = self.0.request("PUT", &["schedules", name]).field("workflow", workflow.name());
        let json = values::encode_input(input, &request.client);
        let input = Input { value: request.accept(json), is_named: false };
        PutSchedule { request, input }.also(when)
    }

    /// Returns all schedules.
    pub async fn list(self) -> Result<Vec<ScheduleSummary>, Failure> {
        self.0.request("GET", &["schedules"]).send().await?.get("schedules")
    }

    /// Returns a schedule with its next times and its last runs.
    pub async fn describe(self, name: &str) -> Result<ScheduleInfo, Failure> {
        self.0.request("GET", &["schedules", name]).report().await
    }

    /// Has a schedule start nothing until [`Self::resume`].
    pub async fn pause(self, name: &str, reason: &str) -> Result<(), Failure> {
        self.0.request("POST", &["schedules", name, "pause"]).control(reason).await
    }

    /// Lets a paused schedule go on.
    pub async fn resume(self, name: &str, reason: &str) -> Result<(), Failure> {
        self.0.request("POST", &["schedules", name, "resume"]).control(reason).await
    }

    /// Starts a run now.
    pub fn trigger(self, name: &str) -> Trigger {
        Trigger {
            request: self.0.request("POST", &["schedules", name, "trigger"]).field("reason", Field::Absent),
        }
    }

    /// Starts the runs of a schedule's times in a past period, which includes both ends.
    pub fn backfill(self, name: &str, start: SystemTime, end: SystemTime) -> Backfill {
        let request = self.0.request("POST", &["schedules", name, "backfill"]);
        Backfill { request: request.field("start", Timestamp(start)).field("end", Timestamp(end)) }
    }

    /// Deletes a schedule.
    pub async fn delete(self, name: &str, reason: &str) -> Result<(), Failure> {
        self.0.request("DELETE", &["schedules", name]).control(reason).await
    }
}

impl Queues<'_> {
    /// Returns all queues.
    pub async fn list(self) -> Result<Vec<QueueInfo>, Failure> {
        self.0.request("GET", &["queues"]).send().await?.get("queues")
    }

    /// Changes some bounds of a queue until [`Self::reset`].
    pub fn set(self, name: &str) -> SetQueue {
        SetQueue { request: self.0.request("PUT", &["queues", name]) }
    }

    /// Returns to the bounds in the code.
    pub async fn reset(self, name: &str, reason: &str) -> Result<(), Failure> {
        self.0.request("POST", &["queues", name, "reset"]).control(reason).await
    }

    /// Has a queue admit no run until [`Self::resume`].
    pub async fn pause(self, name: &str, reason: &str) -> Result<(), Failure> {
        self.0.request("POST", &["queues", name, "pause"]).control(reason).await
    }

    /// Lets a paused queue go on.
    pub async fn resume(self, name: &str, reason: &str) -> Result<(), Failure> {
        self.0.request("POST", &["queues", name, "resume"]).control(reason).await
    }
}

impl Limits<'_> {
    /// Returns all limits.
    pub async fn list(self) -> Result<Vec<LimitInfo>, Failure> {
        self.0.request("GET", &["limits"]).send().await?.get("limits")
    }

    /// Changes a limit for all its keys until [`Self::reset`].
    pub fn set(self, name: &str, size: u32) -> SetLimit {
        SetLimit { request: self.0.request("PUT", &["limits", name]).field("size", size) }
    }

    /// Returns to the size in the code.
    pub async fn reset(self, name: &str, reason: &str) -> Result<(), Failure> {
        self.0.request("POST", &["limits", name, "reset"]).control(reason).await
    }
}
