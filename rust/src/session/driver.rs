//! The thread that reads the host's messages, and takes the turns.

use super::host::{BUFFER_BYTES, Output};
use super::{Notice, Phase, Session, stopped};
use crate::diagnostics::{catch, lock, log, print};
use crate::fields::{Fields, Json};
use crate::incoming::{Event, HostMessage};
use crate::step::Attempt;
use crate::values::Refuses;
use crate::workflow::Execution;
use crate::{Failure, kind, outgoing, values};
use log::Level;
use mio::{Events, Poll};
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::mem::take;
use std::rc::Rc;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

/// How long a test must be silent before its simulation moves the clock.
const IDLE_GAP: Duration = Duration::from_millis(3);
/// The commands after which a batch may go on.
const BATCHED: [&str; 9] = ["step", "sleep", "now", "random", "uuid", "patched", "search", "write", "status"];

pub(super) struct Driver<'a> {
    session: &'a Arc<Session>,
    runs: BTreeMap<u64, Rc<Execution>>,
    timers: BTreeMap<Instant, Vec<Box<dyn FnOnce() + Send>>>,
    /// When to answer `idle`, unless the count of the calls' changes has moved on.
    idle: Option<(Instant, u64)>,
    /// What the host has said about its end.
    end: Option<Result<(), Failure>>,
}

impl<'a> Driver<'a> {
    pub fn run(session: &'a Arc<Session>, poll: Poll, output: Output) {
        let mut driver =
            Self { session, runs: BTreeMap::new(), timers: BTreeMap::new(), idle: None, end: None };
        let read = catch(|| {
            driver
                .read(poll, output)
                .map_err(|error| stopped(format!("cannot read the host's output: {error}")))
        });
        let end = read.flatten().and_then(|()| {
            let text =
                format!("the host has ended ({}); see its log on standard error", session.host.exit_status());
            driver.end.take().unwrap_or_else(|| Err(stopped(text)))
        });
        end.map_or_else(|reason| session.fail(reason), |()| session.stop(Ok(())));
        driver.timers.clear();
        driver.runs.into_values().for_each(|run| run.evict());
        while !lock(&session.attempts).is_empty() && *session.phase.borrow() != Phase::Ended {
            thread::sleep(Duration::from_millis(5));
        }
        session.phase.send_replace(Phase::Ended);
    }

    /// Handles messages, notices and timers until the host's output ends.
    fn read(&mut self, mut poll: Poll, output: Output) -> io::Result<()> {
        let (mut events, mut line) = (Events::with_capacity(4), Vec::new());
        let mut output = BufReader::with_capacity(BUFFER_BYTES, output);
        while !self.session.is_stopped() {
            self.take_notices();
            if output.buffer().is_empty() {
                let timeout = self.fire_timers();
                self.session.host.flush();
                if output.get_ref().is_drained {
                    let timeout =
                        if self.session.may_driver_sleep() { timeout } else { Some(Duration::ZERO) };
                    match poll.poll(&mut events, timeout) {
                        Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
                        _ => output.get_mut().note(&events),
                    }
                    continue;
                }
            }
            match output.read_until(b'\n', &mut line) {
                Ok(_) if line.ends_with(b"\n") => self.receive(serde_json::from_slice(&take(&mut line))?),
                Ok(_) => break,
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn receive(&mut self, mut message: HostMessage) {
        let session = self.session;
        match &*message.r#type {
            "hello" => self.greet(&message).unwrap_or_else(|error| session.fail(error)),
            "opened" => _ = (session.actions.set(message.actions), session.phase.send_replace(Phase::Open)),
            "closed" => self.end = Some(Ok(())),
            "replayed" => (self.end, _) = (Some(Ok(())), session.replayed.set(message)),
            "fatal" => self.end = message.error.map(|error| Err(Failure::recorded(&error))),
            "turn" if message.run == 0 => self.check_input(message.event),
            "turn" => self.take_turns(message),
            "evict" => self.runs.remove(&message.run).iter().for_each(Execution::evict),
            "attempt" => {
                let run = self.runs.get(&message.run);
                let (own, input) = run.and_then(|run| run.step_call(message.id)).unzip();
                if let Some(run) = run {
                    message.workflow.clone_from(&run.info.workflow);
                }
                if message.kept {
                    message.input = input.unwrap_or_default();
                }
                let code = (session.setup.steps)(&message)
                    .or(own)
                    .or_else(|| session.setup.served.code_of(&message));
                Attempt::begin(session, message, code, run.map_or(0, |run| run.turns()));
            }
            "stop" | "closing" | "written" => {
                lock(&session.attempts).get(&message.token).iter().for_each(|one| one.receive(&message))
            }
            "reply" | "page" => {
                let caller = lock(&session.calls).open.remove(&message.id);
                caller.map(|caller| caller.send(message).ok());
            }
            "log" => {
                let level = if message.level == "error" { Level::Error } else { Level::Warn };
                let code = Some(&*message.code).filter(|code| !code.is_empty());
                if log::log_enabled!(target: "fusee", level) || session.host.has_own_log {
                    log(level, code, format_args!("{}", message.text));
                } else {
                    print(level, format_args!("{}", message.text)); // No filter may hide the host's warnings.
                }
            }
            "idle" => self.idle = Some((Instant::now() + IDLE_GAP, lock(&session.calls).changes)),
            _ => {}
        }
    }

    fn greet(&mut self, hello: &HostMessage) -> Result<(), Failure> {
        let (setup, protocol) = (&self.session.setup, outgoing::PROTOCOL);
        let is_offered = |feature: &&str| hello.features.iter().any(|one| one == feature);
        if hello.protocol != protocol || !outgoing::FEATURES.iter().all(is_offered) {
            let text = format!(
                "the host of Fusee {} does not fit this SDK; upgrade the host to the SDK's release",
                hello.version
            );
            return Err(Failure::new(kind::CONFIG, text));
        }
        let mut features = vec!["diagnostics", "input_checks", "kept_values", "plain_values", "serve"];
        features.extend(&setup.features);
        features.extend(self.session.host.has_own_log.then_some("log_copies"));
        let text = "with panic = \"abort\", a panic in one run ends the program at every start";
        let aborts =
            cfg!(panic = "abort").then(|| vec![Fields::one("code", "panic-abort").with("text", text)]);
        let mut open =
            outgoing::open_message(protocol, self.session.clock()).features(features).diagnostics(aborts);
        open.extend(setup.open.clone());
        self.session.host.queue(&open)
    }

    fn check_input(&self, event: Event) {
        let check = self.session.setup.workflows[event.schema as usize].check;
        let outcome =
            catch(|| check.map_or(Ok(()), |check| check(&event.value, Refuses::Misreads))).flatten();
        self.answer(
            outgoing::commands_message(0),
            Ok(vec![outgoing::answer_command().outcome(outcome.map(|()| event.value))]),
        );
    }

    /// Answers a turn, and as many of its further results as a batch allows.
    fn take_turns(&mut self, mut turn: HostMessage) {
        let mut event = take(&mut turn.event);
        if event.r#type == "begin" {
            let mut workflows = self.session.setup.workflows.iter();
            let workflow = workflows.find(|one| one.name == event.workflow && one.version == event.version);
            let workflow = workflow.expect("the host begins only the workflows of `open`");
            self.runs.insert(turn.run, Execution::new(self.session.clone(), turn.run, &mut event, workflow));
        }
        let (run, mut further) = (&self.runs[&turn.run], take(&mut turn.next).into_iter());
        loop {
            let commands = run.play(&turn, event);
            let may_go_on =
                commands.as_ref().is_ok_and(|all| all.iter().all(|one| BATCHED.contains(&one.tag)));
            let next = further.next().filter(|next| may_go_on && run.awaits(next.id.number()));
            let is_sent = self.answer(run.head().more(next.is_some().then_some(true)), commands);
            let Some(next) = next.filter(|_| is_sent) else { return };
            event = next;
        }
    }

    /// Queues the answer to a turn, and reports whether it has the commands or else a hold.
    fn answer(&self, head: Fields, commands: Result<Vec<Fields>, String>) -> bool {
        let host = &self.session.host;
        let sent = commands.and_then(|commands| {
            let answer = head.clone().effect("none").commands(commands);
            host.queue(&answer).map_err(|error| format!("calls in one turn that cannot be sent ({error})"))
        });
        sent.map_err(|hold| host.queue(&head.more(false).hold(hold))).is_ok()
    }

    fn take_notices(&mut self) {
        let notices = take(&mut *lock(&self.session.notices)).list;
        for notice in notices {
            match notice {
                Notice::EarlyTurn(attempt, value, now) => self.take_early(&attempt, value, now),
                Notice::Timer(at, action) => self.timers.entry(at).or_default().push(action),
                Notice::ForeignWake(number) => {
                    let mistake =
                        "a wait for something outside its run, such as a thread, a timer or a shared lock";
                    if let Some(run) = self.runs.get(&number).filter(|run| run.hold_near(mistake)) {
                        let site = format!("or after {}, with {mistake}", run.last_site.get());
                        self.session.host.send(&outgoing::stray_message(number).site(site));
                    }
                }
            }
        }
    }

    /// Gives a step's value to its run before the host does, which saves a round trip.
    fn take_early(&self, attempt: &Attempt, value: Json, now: i64) {
        let HostMessage { run: number, id, token, .. } = attempt.message;
        if let Some(run) = self.runs.get(&number).filter(|run| run.turns() == attempt.turns && run.awaits(id))
        {
            let event = Event {
                r#type: "result".into(),
                id: Json(id.to_string()),
                value: value.clone(),
                ..Event::default()
            };
            let mut commands = run.play(&HostMessage { now, ..HostMessage::default() }, event);
            for step in commands.iter_mut().flatten().filter(|one| one.tag == "step") {
                if step.remove_equal("input", &value) {
                    *step = take(step).passes_result(true);
                    break;
                }
            }
            self.answer(run.head().early(true), commands);
        }
        let finish = outgoing::finish_message(token).readable(values::has_ordinary_numbers(&value));
        _ = self.session.host.queue(&finish.value(value));
    }

    /// Does what is due, and returns the time until the next timer.
    fn fire_timers(&mut self) -> Option<Duration> {
        let now = Instant::now();
        while let Some(due) = self.timers.first_entry().filter(|first| *first.key() <= now) {
            due.remove().into_iter().for_each(|action| action());
        }
        if let Some((_, seen)) = self.idle.take_if(|(at, _)| *at <= now) {
            match lock(&self.session.calls).changes {
                changes if changes == seen => self.session.host.send(&outgoing::waiting_message()),
                changes => self.idle = Some((now + IDLE_GAP, changes)),
            }
        }
        let times = self.timers.keys().take(1).copied().chain(self.idle.map(|(at, _)| at));
        times.min().map(|at| at - now)
    }
}
