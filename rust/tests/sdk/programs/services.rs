//! The steps that stand for other systems.

use fusee::{Error, Result, Step, testing};
use std::time::Duration;

pub const MINUTE: Duration = Duration::from_mins(1);
pub const HOUR: Duration = Duration::from_hours(1);
pub const DAY: Duration = Duration::from_hours(24);

/// Stands for a request that takes a second. For the step "ship" and "tea", it answers "ship(tea)".
pub async fn service(step: Step, input: String) -> Result<String> {
    testing::sleep(&step, Duration::from_secs(1)).await?;
    if input == "unavailable" {
        return Err(Error::new("Unavailable", "the service is unavailable"));
    }
    Ok(format!("{}({input})", step.name()))
}

/// Like `service`, but takes ten minutes longer.
pub async fn slow_service(step: Step, input: String) -> Result<String> {
    testing::sleep(&step, 10 * MINUTE).await?;
    service(step, input).await
}

pub struct JobClient {
    pub ready_at_poll: u32,
}

impl JobClient {
    /// Reads its progress from the step's key, so that a repeated call gets the same answer.
    pub fn is_ready(&self, step: &Step, _job: &str) -> bool {
        step.key().ends_with(&format!("/{}", 2 * self.ready_at_poll - 1)) // Each poll and each sleep has a position.
    }
}
