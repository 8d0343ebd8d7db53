//! The search attributes of a run, as its code sets and reads them.

use super::Ctx;
use crate::fields::Json;
use crate::options::SearchValue;
use crate::{Timestamp, outgoing};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::panic::Location;

impl<S: 'static> Ctx<S> {
    /// Sets search attributes, as in `ctx.set_search([("customer", "ada".into()), ("cents", 990.into())])`.
    #[track_caller]
    pub fn set_search<'a>(&self, attributes: impl IntoIterator<Item = (&'a str, SearchValue)>) {
        let (given, mut text) = (SearchValue::fields(attributes), Vec::new());
        given.write(&mut text);
        if self.give(outgoing::search_command(given)) {
            // A replay takes the recorded changes, so that it reads the same values.
            let changes = self.recorded(|recorded| &mut recorded.search).unwrap_or_else(|| {
                serde_json::from_slice::<BTreeMap<String, Json>>(&text).expect("fields are a JSON object")
            });
            self.execution().state().search.extend(changes);
        }
    }

    /// Returns a search attribute of the run, as in `ctx.get_search::<String>("customer")`.
    ///
    /// A replay reads the same value. Read a time as a [`Timestamp`]. If the attribute has another type,
    /// the engine holds the run.
    #[track_caller]
    pub fn get_search<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let (execution, site) = (self.execution(), Location::caller());
        let json = execution.state().search.get(name).filter(|json| !json.is_null())?.clone();
        read(&json)
            .inspect_err(|error| {
                let mistake = format!("a read of the search attribute {name:?} as another type ({error})");
                execution.refuse(&mistake, site);
            })
            .ok()
    }
}

fn read<T: DeserializeOwned>(json: &Json) -> serde_json::Result<T> {
    let mut value: Value = serde_json::from_str(&json.0)?;
    if let Some(time) = value.get_mut("time") {
        // The host rounds a time to microseconds.
        let nanos = serde_json::from_value::<Timestamp>(time.take())?.nanos();
        let micros = i64::try_from((nanos + 500).div_euclid(1000)).map_err(serde::de::Error::custom)?;
        value = serde_json::to_value(Timestamp::from_micros(micros))?;
    }
    serde_json::from_value(value)
}
