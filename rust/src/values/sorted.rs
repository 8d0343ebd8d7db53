//! Writes hash maps and hash sets in a fixed order, because the engine compares inputs by their text.
//!
//! serde passes each standard collection to `collect_map` or `collect_seq`, where its type has a name.
//! Every other collection keeps its order, which may have a meaning.
//!
//! The same pass tells the module `doubts` of each `Some`, each null and each omitted field.

use super::doubts::{note_null, note_omission, note_some};
use serde::ser::{self, Serialize, Serializer};
use std::any::type_name;

/// Wraps a value, and then each serializer that it or one of its parts meets.
pub(super) struct Sorted<T>(pub T);

impl<T: Serialize> Serialize for Sorted<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(Sorted(serializer))
    }
}

fn is_hashed(collection: &str) -> bool {
    let path = collection.trim_start_matches('&');
    path.starts_with("std::collections::hash") || path.starts_with("hashbrown::")
}

fn in_order<T>(items: impl IntoIterator<Item = T>, text_of: fn(&T) -> serde_json::Result<String>) -> Vec<T> {
    let mut items: Vec<_> = items.into_iter().map(Some).collect();
    // Sorting the indexes compiles one sort for all types.
    let mut order: Vec<_> = items.iter().flatten().map(|item| text_of(item).ok()).zip(0_usize..).collect();
    order.sort_unstable();
    order.iter().filter_map(|(_, index)| items[*index].take()).collect()
}

/// Refuses a number that serde_json would write as null.
fn check_finite<E: ser::Error>(number: f64) -> Result<(), E> {
    if number.is_finite() {
        return Ok(());
    }
    Err(E::custom(format!("JSON has no {number}; use `None`, or write it as a text with #[serde(with)]")))
}

type Name = &'static str;

macro_rules! forward {
    (scalars: $($method:ident($($name:ident: $kind:ty),*))+) => {$(
        fn $method(self, $($name: $kind),*) -> Result<S::Ok, S::Error> {
            self.0.$method($($name),*)
        }
    )+};
    (nulls: $($method:ident($($name:ident: $kind:ty),*))+) => {$(
        fn $method(self, $($name: $kind),*) -> Result<S::Ok, S::Error> {
            note_null(true);
            self.0.$method($($name),*)
        }
    )+};
    (wrappers: $($method:ident($($name:ident: $kind:ty),*))+) => {$(
        fn $method<T: Serialize + ?Sized>(self, $($name: $kind,)* value: &T) -> Result<S::Ok, S::Error> {
            self.0.$method($($name,)* &Sorted(value))
        }
    )+};
    (compounds: $($method:ident($($name:ident: $kind:ty),*) -> $compound:ident)+) => {$(
        type $compound = Sorted<S::$compound>;

        fn $method(self, $($name: $kind),*) -> Result<Self::$compound, S::Error> {
            self.0.$method($($name),*).map(Sorted)
        }
    )+};
    (parts: $($compound:ident: $($method:ident($($field:ident)?))+;)+) => {$(
        impl<S: ser::$compound> ser::$compound for Sorted<S> {
            type Ok = S::Ok;
            type Error = S::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($field: Name,)? value: &T) -> Result<(), S::Error> {
                self.0.$method($($field,)? &Sorted(value))
            }

            $(fn skip_field(&mut self, $field: Name) -> Result<(), S::Error> {
                note_omission();
                self.0.skip_field($field)
            })?)+

            fn end(self) -> Result<S::Ok, S::Error> {
                note_null(false);
                self.0.end()
            }
        }
    )+};
}

impl<S: Serializer> Serializer for Sorted<S> {
    type Ok = S::Ok;
    type Error = S::Error;

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result<S::Ok, S::Error> {
        let items = items.into_iter().map(Sorted);
        let written = if is_hashed(type_name::<I>()) {
            self.0.collect_seq(in_order(items, serde_json::to_string))
        } else {
            self.0.collect_seq(items)
        };
        note_null(false);
        written
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(
        self,
        entries: I,
    ) -> Result<S::Ok, S::Error> {
        let entries = entries.into_iter().map(|(key, value)| (key, Sorted(value)));
        let written = if is_hashed(type_name::<I>()) {
            self.0.collect_map(in_order(entries, |(key, _)| serde_json::to_string(key)))
        } else {
            self.0.collect_map(entries)
        };
        note_null(false);
        written
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        note_null(false);
        self.0.serialize_some(&Sorted(value)).inspect(|_| note_some())
    }

    fn serialize_f32(self, number: f32) -> Result<S::Ok, S::Error> {
        check_finite(number.into()).and_then(|()| self.0.serialize_f32(number))
    }

    fn serialize_f64(self, number: f64) -> Result<S::Ok, S::Error> {
        check_finite(number).and_then(|()| self.0.serialize_f64(number))
    }

    forward! { scalars:
        serialize_i8(v: i8) serialize_i16(v: i16) serialize_i32(v: i32) serialize_i64(v: i64) serialize_i128(v: i128)
        serialize_u8(v: u8) serialize_u16(v: u16) serialize_u32(v: u32) serialize_u64(v: u64) serialize_u128(v: u128)
        serialize_bool(v: bool) serialize_char(v: char) serialize_str(v: &str) serialize_bytes(v: &[u8])
        serialize_unit_variant(name: Name, index: u32, variant: Name)
    }

    forward! { nulls: serialize_none() serialize_unit() serialize_unit_struct(name: Name) }

    forward! { wrappers:
        serialize_newtype_struct(name: Name)
        serialize_newtype_variant(name: Name, index: u32, variant: Name)
    }

    forward! { compounds:
        serialize_seq(len: Option<usize>) -> SerializeSeq
        serialize_tuple(len: usize) -> SerializeTuple
        serialize_tuple_struct(name: Name, len: usize) -> SerializeTupleStruct
        serialize_tuple_variant(name: Name, index: u32, variant: Name, len: usize) -> SerializeTupleVariant
        serialize_map(len: Option<usize>) -> SerializeMap
        serialize_struct(name: Name, len: usize) -> SerializeStruct
        serialize_struct_variant(name: Name, index: u32, variant: Name, len: usize) -> SerializeStructVariant
    }
}

forward! { parts:
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key() serialize_value();
    SerializeStruct: serialize_field(field);
    SerializeStructVariant: serialize_field(field);
}
