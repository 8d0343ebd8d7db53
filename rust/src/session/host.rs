//! Starts the process `fusee host`, and writes to its pipe. The host exits when that pipe closes.

use crate::diagnostics::lock;
use crate::fields::Fields;
use crate::{Failure, kind};
use mio::unix::pipe::{Receiver, Sender};
use mio::{Events, Interest, Poll, Token, Waker};
use std::ffi::OsString;
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;
use std::{env, thread};

const LINE_BYTES_MAX: usize = (64 << 20) - 1;
pub(super) const BUFFER_BYTES: usize = 64 << 10;
/// The event of the host's output. Any other event only wakes the driver.
const OUTPUT: Token = Token(0);

pub(crate) struct Host {
    pub pid: u32,
    /// The program has given the host a standard error other than its own.
    pub has_own_log: bool,
    process: Mutex<Child>,
    outbox: Mutex<Outbox>,
    waker: Waker,
}

struct Outbox {
    pipe: Option<Sender>,
    /// Each sender answers the host, waits for its answer or has a rate limit, which bounds this.
    lines: Vec<u8>,
    written: usize,
}

/// The pipe from the host. A short read shows that it is empty, which saves a second read that would fail.
pub(super) struct Output {
    pipe: Receiver,
    pub is_drained: bool,
    /// No further event will come, so the driver must read until the end.
    is_closed: bool,
}

impl Output {
    pub fn note(&mut self, events: &Events) {
        for event in events.iter().filter(|event| event.token() == OUTPUT) {
            self.is_drained = false;
            self.is_closed |= event.is_read_closed();
        }
    }
}

impl Read for Output {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = if self.is_drained { Err(ErrorKind::WouldBlock.into()) } else { self.pipe.read(buffer) };
        self.is_drained = match &count {
            Ok(count) => *count < buffer.len() && !self.is_closed,
            Err(error) => error.kind() == ErrorKind::WouldBlock,
        };
        count
    }
}

/// Returns the first of: `FUSEE_COMMAND`, the bundle beside the program, and the `PATH`.
fn default_program() -> OsString {
    let bundle = || {
        let folder = env::current_exe().ok()?.parent()?.to_owned();
        // Anyone can put a folder beside a program in a place such as /tmp.
        let is_private = folder.metadata().ok()?.permissions().mode() & 0o002 == 0;
        Some(folder.join("fusee/bin/fusee")).filter(|path| is_private && path.is_file()).map(OsString::from)
    };
    env::var_os("FUSEE_COMMAND")
        .filter(|path| !path.is_empty())
        .or_else(bundle)
        .unwrap_or_else(|| "fusee".into())
}

/// A `Command` has no getter for its standard error, but shows it.
fn redirects_stderr(command: &Command) -> bool {
    let shown = format!("{command:#?}");
    shown.split_once("\n    stderr: Some(").is_some_and(|(_, to)| !to.trim_start().starts_with("Inherit"))
}

impl Host {
    pub(super) fn start(command: Option<Command>) -> Result<(Self, Poll, Output), Failure> {
        let mut command = command.unwrap_or_else(|| Command::new(default_program()));
        Self::spawn(&mut command).map_err(|error| {
            let text = format!(
                "cannot start the host {:?}: {error}. To get one on Linux, run `make bundle` in a clone of Fusee, \
                 and copy the folder dist/fusee beside your program. On any system, you can run \
                 `pip install '.[web]'` there instead. The SDK uses the first of: the option `command`, the \
                 variable FUSEE_COMMAND, that folder, and `fusee` on the PATH",
                command.get_program()
            );
            Failure::new(kind::CONFIG, text)
        })
    }

    fn spawn(command: &mut Command) -> io::Result<(Self, Poll, Output)> {
        let poll = Poll::new()?;
        let waker = Waker::new(poll.registry(), Token(1))?;
        let mut process = command.arg("host").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let (input, output) = process.stdin.take().zip(process.stdout.take()).expect("both are pipes");
        let (mut input, mut output) = (Sender::from(input), Receiver::from(output));
        input.set_nonblocking(true)?;
        output.set_nonblocking(true)?;
        poll.registry().register(&mut input, Token(2), Interest::WRITABLE)?;
        poll.registry().register(&mut output, OUTPUT, Interest::READABLE)?;
        let outbox = Mutex::new(Outbox { pipe: Some(input), lines: Vec::new(), written: 0 });
        let output = Output { pipe: output, is_drained: false, is_closed: false };
        let (pid, has_own_log) = (process.id(), redirects_stderr(command));
        Ok((Self { pid, has_own_log, process: Mutex::new(process), outbox, waker }, poll, output))
    }

    /// Adds a message to the next write. It refuses one that would end the host.
    pub fn queue(&self, message: &Fields) -> Result<(), Failure> {
        let lines = &mut lock(&self.outbox).lines;
        let start = lines.len();
        message.write(lines);
        if lines.len() - start > LINE_BYTES_MAX {
            lines.truncate(start);
            let text = "these values have more than 64 MiB; store large data elsewhere; \
                        see docs/integrate/recipes.md#large-files";
            return Err(Failure::new(kind::PAYLOAD_TOO_LARGE, text).non_retryable());
        }
        lines.push(b'\n');
        Ok(())
    }

    /// Writes as much as the pipe takes. It never waits: the driver writes the rest when there is room.
    pub fn flush(&self) {
        let Outbox { pipe, lines, written } = &mut *lock(&self.outbox);
        while let Some(pipe) = pipe.as_mut().filter(|_| *written < lines.len()) {
            match pipe.write(&lines[*written..]).map_err(|error| error.kind()) {
                Ok(count) => *written += count,
                Err(ErrorKind::Interrupted) => {}
                Err(ErrorKind::WouldBlock) if *written < lines.len() / 2 => return,
                Err(ErrorKind::WouldBlock) => break,
                Err(_) => *written = lines.len(), // The end of the host's output reports a broken pipe.
            }
        }
        lines.drain(..if pipe.is_some() { *written } else { lines.len() });
        lines.shrink_to(BUFFER_BYTES);
        *written = 0;
    }

    /// Sends a message that has no large value, and so cannot fail.
    pub fn send(&self, message: &Fields) {
        _ = self.queue(message);
        self.flush();
    }

    pub(super) fn wake_driver(&self) {
        _ = self.waker.wake();
    }

    /// Gives a host whose output has ended some seconds to exit, and returns its status.
    pub(super) fn exit_status(&self) -> String {
        for _ in 0..1000 {
            if let Some(status) = lock(&self.process).try_wait().transpose() {
                return status.map_or_else(|error| error.to_string(), |status| status.to_string());
            }
            thread::sleep(Duration::from_millis(5));
        }
        "it has closed its output".into()
    }

    /// Ends the host as a crash would.
    pub(super) fn kill(&self) {
        lock(&self.outbox).pipe = None; // Behind a launcher such as `uv run`, the signal misses the host.
        let mut process = lock(&self.process);
        _ = process.kill();
        _ = process.wait();
    }
}
