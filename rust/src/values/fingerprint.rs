//! A hash of all that a value shows to serde, which compares values that lack `PartialEq`.
//!
//! It sees more than JSON has: each `Some`, the names of types and the widths of numbers. It ignores
//! the order within a collection, because two equal hash sets have different orders.

use serde::ser::{self, Serialize};
use serde_json::{Error, Result};
use std::hash::{DefaultHasher, Hash, Hasher};

pub(super) fn fingerprint<T: Serialize>(value: &T) -> Result<u64> {
    // serde does not name an untagged variant.
    Ok(hash((std::mem::discriminant(value), value.serialize(Printer)?)))
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

struct Printer;

/// The sum over the parts of a collection or a struct.
struct Parts {
    sum: u64,
    key: u64,
}

impl Parts {
    fn of(name: &str, variant: &str) -> Result<Self> {
        Ok(Self { sum: hash((name, variant)), key: 0 })
    }

    fn add(&mut self, field: &str, part: Result<u64>) -> Result<()> {
        self.sum = self.sum.wrapping_add(hash((self.key, field, part?)));
        Ok(())
    }
}

macro_rules! scalars {
    ($($method:ident($($name:ident: $kind:ty),*))+) => {$(
        fn $method(self, $($name: $kind),*) -> Result<u64> {
            Ok(hash((stringify!($method), $($name),*)))
        }
    )+};
}

impl ser::Serializer for Printer {
    type Ok = u64;
    type Error = Error;
    type SerializeSeq = Parts;
    type SerializeTuple = Parts;
    type SerializeTupleStruct = Parts;
    type SerializeTupleVariant = Parts;
    type SerializeMap = Parts;
    type SerializeStruct = Parts;
    type SerializeStructVariant = Parts;

    scalars! {
        serialize_i8(v: i8) serialize_i16(v: i16) serialize_i32(v: i32) serialize_i64(v: i64) serialize_i128(v: i128)
        serialize_u8(v: u8) serialize_u16(v: u16) serialize_u32(v: u32) serialize_u64(v: u64) serialize_u128(v: u128)
        serialize_bool(v: bool) serialize_char(v: char) serialize_str(v: &str) serialize_bytes(v: &[u8])
        serialize_none() serialize_unit() serialize_unit_struct(name: &str)
        serialize_unit_variant(name: &str, index: u32, variant: &str)
    }

    fn serialize_f32(self, number: f32) -> Result<u64> {
        self.serialize_f64(number.into())
    }

    fn serialize_f64(self, number: f64) -> Result<u64> {
        Ok(hash(number.to_bits()))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<u64> {
        self.serialize_newtype_struct("Some", value)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Result<u64> {
        Ok(hash((name, value.serialize(Printer)?)))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &str,
        index: u32,
        _: &str,
        value: &T,
    ) -> Result<u64> {
        Ok(hash((name, index, value.serialize(Printer)?)))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Parts> {
        Parts::of("[]", "")
    }

    fn serialize_tuple(self, _: usize) -> Result<Parts> {
        Parts::of("()", "")
    }

    fn serialize_tuple_struct(self, name: &str, _: usize) -> Result<Parts> {
        Parts::of(name, "")
    }

    fn serialize_tuple_variant(self, name: &str, _: u32, variant: &str, _: usize) -> Result<Parts> {
        Parts::of(name, variant)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Parts> {
        Parts::of("{}", "")
    }

    fn serialize_struct(self, name: &str, _: usize) -> Result<Parts> {
        Parts::of(name, "")
    }

    fn serialize_struct_variant(self, name: &str, _: u32, variant: &str, _: usize) -> Result<Parts> {
        Parts::of(name, variant)
    }
}

macro_rules! parts {
    ($($kind:ident::$method:ident($($field:ident)?) => $key:expr $(, $further:item)?;)+) => {$(
        impl ser::$kind for Parts {
            type Ok = u64;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($field: &str,)? value: &T) -> Result<()> {
                self.add($key, value.serialize(Printer))
            }

            fn end(self) -> Result<u64> {
                Ok(self.sum)
            }

            $($further)?
        }
    )+};
}

parts! {
    SerializeSeq::serialize_element() => "";
    SerializeTuple::serialize_element() => "";
    SerializeTupleStruct::serialize_field() => "";
    SerializeTupleVariant::serialize_field() => "";
    SerializeStruct::serialize_field(field) => field;
    SerializeStructVariant::serialize_field(field) => field;
    SerializeMap::serialize_value() => "", fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        key.serialize(Printer).map(|key| self.key = key)
    };
}
