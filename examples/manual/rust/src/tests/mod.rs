//! The programs do what their pages say.

mod engines;
mod from_temporal;
mod guide;
mod step_runs;

use crate::workflows::Order;
use std::cell::RefCell;
use std::path::PathBuf;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);
const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);

// A test's steps run on its own thread.
thread_local!(static PRINTED: RefCell<Vec<String>> = RefCell::default());

pub fn record(line: String) {
    PRINTED.with_borrow_mut(|lines| lines.push(line));
}

/// Returns the lines that the test has printed since the last call.
fn printed() -> Vec<String> {
    PRINTED.take()
}

fn order_of(item: &str) -> Order {
    Order { item: item.into(), cents: 990 }
}

struct TempDir(PathBuf);

impl TempDir {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("fusee-{}-{name}", std::process::id()));
        std::fs::create_dir(&path).unwrap();
        Self(path)
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        _ = std::fs::remove_dir_all(&self.0);
    }
}
