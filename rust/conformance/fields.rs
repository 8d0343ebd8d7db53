//! Reads instructions and requests.

use fusee::Failure;
use fusee::kind::{RETRIES_EXHAUSTED, WORKFLOW_FAILED};
use fusee::options::{Retry, SearchValue};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A value stays a text, because the suite compares the order of keys.
pub type Value = Box<serde_json::value::RawValue>;
pub type Program = Vec<Fields>;

/// An instruction or a request. Which fields it has depends on its kind.
#[derive(Clone, Default, Deserialize)]
pub struct Fields(pub BTreeMap<String, Value>);

pub fn json(value: impl Serialize) -> Value {
    serde_json::value::to_raw_value(&value).unwrap()
}

/// Returns the kind of an error, and those of its causes.
pub fn names_of(error: &Failure) -> String {
    match (error.kind(), error.chain().nth(1)) {
        (kind @ (RETRIES_EXHAUSTED | WORKFLOW_FAILED), Some(cause)) => {
            format!("{kind} < {}", names_of(cause))
        }
        (kind, _) => kind.into(),
    }
}

/// Calls a builder's method for each option, with the value that a method of `Fields` reads.
macro_rules! with_options {
    ($builder:expr, $given:expr, [$($($name:ident)+: $read:ident),*] $(, |$own:ident| $($other:pat => $apply:expr),+)?) => {{
        let given: &Fields = &$given;
        given.0.keys().fold($builder, |builder, name| match (name.as_str(), builder) {
            $($((stringify!($name), builder) => builder.$name(given.$read(name)),)+)*
            $($(($other, $own) => $apply,)+)?
            _ => panic!("there is no option {name}"),
        })
    }};
}

impl Fields {
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub fn raw(&self, name: &str) -> &str {
        self.0.get(name).map_or("null", |value| value.get())
    }

    pub fn get<T: DeserializeOwned>(&self, name: &str) -> T {
        serde_json::from_str(self.raw(name)).unwrap()
    }

    pub fn or_default<T: DeserializeOwned + Default>(&self, name: &str) -> T {
        self.get::<Option<T>>(name).unwrap_or_default()
    }

    pub fn value(&self, name: &str) -> Value {
        self.get(name)
    }

    pub fn text(&self, name: &str) -> String {
        self.or_default(name)
    }

    pub fn key(&self, name: &str) -> &str {
        self.raw(name).trim_matches('"')
    }

    pub fn is(&self, name: &str) -> bool {
        self.raw(name) == "true"
    }

    pub fn options(&self) -> Self {
        self.or_default("options")
    }

    pub fn time(&self, name: &str) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.get(name))
    }

    pub fn duration(&self, name: &str) -> Duration {
        let text = self.text(name);
        let units = [("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];
        let millis =
            units.iter().find_map(|(unit, size)| Some(text.strip_suffix(unit)?.parse::<u64>().ok()? * size));
        Duration::from_millis(millis.expect(&text))
    }

    pub fn retry(&self, name: &str) -> Retry {
        let given: Self = self.get(name);
        with_options!(Retry::new(3), given, [initial max within: duration, factor jitter: get],
            |retry| "attempts" => retry.attempts(given.get::<Option<u32>>("attempts")))
    }

    pub fn plain(&self, name: &str) -> serde_json::Value {
        self.get(name)
    }

    pub fn attribute(&self, name: &str) -> SearchValue {
        match self.plain(name) {
            serde_json::Value::Null => SearchValue::none(),
            serde_json::Value::Bool(value) => value.into(),
            serde_json::Value::String(text) => text.into(),
            serde_json::Value::Number(number) => {
                number.as_i64().map_or(self.get::<f64>(name).into(), Into::into)
            }
            _ => self.get::<Vec<String>>(name).into(),
        }
    }

    /// Adds each entry of an object to a builder.
    pub fn add<B, V>(
        &self,
        name: &str,
        read: fn(&Self, &str) -> V,
        builder: B,
        add: fn(B, &str, V) -> B,
    ) -> B {
        let entries: Self = self.get(name);
        entries.0.keys().fold(builder, |builder, key| add(builder, key, read(&entries, key)))
    }
}
