//! The limit of one map. It decides in which turn each call is made, so a replay gets the recorded one.

use super::execution::{Execution, Site};
use crate::outgoing;

pub(super) struct MapLimit {
    wanted: usize,
    /// A single item needs no record.
    is_recorded: bool,
    name: String,
    decisions: u64,
    recorded: Option<usize>,
}

impl MapLimit {
    pub fn new(limit: usize, items: usize) -> Self {
        let (wanted, is_recorded) = (limit.min(items), items > 1 && limit > 0);
        Self { wanted, is_recorded, name: String::new(), decisions: 0, recorded: None }
    }

    /// Returns the limit for the map's next decision whether to begin an item.
    pub fn next(&mut self, execution: &Execution, site: Site) -> usize {
        let mut state = execution.state();
        if !(self.is_recorded && state.accepts_edits) {
            return self.wanted;
        }
        if self.decisions == 0 {
            let (last, (operation, count)) = (state.last_operation, state.maps);
            state.maps = (last, if operation == last { count + 1 } else { 1 });
            self.name = format!("{last}.{}", state.maps.1);
        }
        let key = format!("{}.{}", self.name, self.decisions);
        self.decisions += 1;
        if let Some(&size) = state.recorded.map_limits.get(&key) {
            self.recorded = usize::try_from(size).ok();
        } else if self.recorded != Some(self.wanted) && state.patches.is_none() {
            self.recorded = Some(self.wanted);
            state.give(outgoing::map_limit_command(key, self.wanted as u64), site);
        }
        self.recorded.unwrap_or(self.wanted)
    }
}
