//! Notes what, in the writing and the reading of a value, may have made its copy differ.
//!
//! Only a value with such a doubt pays for the comparison of the module `losses`. The notes are in
//! thread-locals, so that the wrappers have no state and compile to nearly nothing.

use serde::de::{self, DeserializeSeed, Deserializer, Visitor};
use std::any::type_name;
use std::cell::{Cell, RefCell};
use std::fmt;

type Name = &'static str;
type Names = &'static [Name];

thread_local! {
    static HIDES_VARIANT: Cell<bool> = const { Cell::new(false) };
    /// A null has been written since the newest `Some` began and the newest collection ended.
    static IS_NULL: Cell<bool> = const { Cell::new(false) };
    static OMITS_FIELD: Cell<bool> = const { Cell::new(false) };
    /// The keys of the struct that is being read.
    static KEYS: Cell<Names> = const { Cell::new(&[]) };
    static IGNORING: RefCell<Vec<Names>> = const { RefCell::new(Vec::new()) };
}

pub(super) struct Doubts {
    /// The value has `Some` of a null, or a part that serde buffers, as it does for an untagged enum.
    pub hides_variant: bool,
    /// The keys that each struct reads which has ignored another key.
    pub ignoring: Vec<Names>,
}

impl Doubts {
    /// Forgets what this thread has noted.
    pub fn clear() {
        drop(Self::take());
    }

    /// Returns what this thread has noted since the last call.
    pub fn take() -> Self {
        Self { hides_variant: HIDES_VARIANT.take(), ignoring: IGNORING.take() }
    }

    pub fn is_empty(&self) -> bool {
        !self.hides_variant && self.ignoring.is_empty()
    }
}

/// Notes whether what a serializer writes now is a null.
#[inline]
pub(super) fn note_null(is_null: bool) {
    IS_NULL.set(is_null);
}

/// Notes the end of a `Some`.
#[inline]
pub(super) fn note_some() {
    if IS_NULL.get() {
        HIDES_VARIANT.set(true);
    }
}

/// Notes a field that `skip_serializing_if` has left out.
#[inline]
pub(super) fn note_omission() {
    OMITS_FIELD.set(true);
}

/// Returns whether this thread has left out a field since the last call.
pub(super) fn take_omission() -> bool {
    OMITS_FIELD.take()
}

/// Reads JSON as `serde_json::from_str` does, and notes doubts. Each reading of a user's type goes through
/// this, because a second copy of its deserializer would slow down the build.
pub(super) fn read<T: de::DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    let mut reader = serde_json::Deserializer::from_str(text);
    let value = T::deserialize(Watched(&mut reader))?;
    reader.end().map(|()| value)
}

/// Wraps a deserializer, and then each visitor, seed and access that leads to a part of the value.
struct Watched<T>(T);

macro_rules! forward {
    (requests: $($method:ident($($name:ident: $kind:ty),*))+) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, $($name: $kind,)* visitor: V) -> Result<V::Value, Self::Error> {
            self.0.$method($($name,)* Watched(visitor))
        }
    )+};
    (leaves: $($method:ident)+) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Self::Error> {
            self.0.$method(visitor)
        }
    )+};
    (scalars: $($method:ident($($name:ident: $kind:ty)?))+) => {$(
        #[inline]
        fn $method<E: de::Error>(self $(, $name: $kind)?) -> Result<V::Value, E> {
            self.0.$method($($name)?)
        }
    )+};
    (parts: $($method:ident($source:ident))+) => {$(
        #[inline]
        fn $method<A: de::$source<'de>>(self, source: A) -> Result<V::Value, A::Error> {
            self.0.$method(Watched(source))
        }
    )+};
}

#[inline]
fn within_struct<T>(keys: Names, read: impl FnOnce() -> T) -> T {
    let outer = KEYS.replace(keys);
    let value = read();
    KEYS.set(outer);
    value
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Watched<D> {
    type Error = D::Error;

    #[inline]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        // serde reads the parts of its buffer without this wrapper, so any of them may be an untagged enum.
        if type_name::<V>().starts_with("serde::") {
            HIDES_VARIANT.set(true);
        }
        self.0.deserialize_any(Watched(visitor))
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: Name,
        keys: Names,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        within_struct(keys, || self.0.deserialize_struct(name, keys, Watched(visitor)))
    }

    #[inline]
    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        IGNORING.with_borrow_mut(|all| all.extend(Some(KEYS.get()).filter(|keys| !all.contains(keys))));
        self.0.deserialize_ignored_any(visitor)
    }

    forward! { leaves:
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        deserialize_f32 deserialize_f64 deserialize_bool deserialize_char deserialize_str deserialize_string
        deserialize_bytes deserialize_byte_buf deserialize_unit deserialize_identifier
    }

    forward! { requests:
        deserialize_option() deserialize_seq() deserialize_map() deserialize_tuple(len: usize)
        deserialize_unit_struct(name: Name) deserialize_newtype_struct(name: Name)
        deserialize_tuple_struct(name: Name, len: usize) deserialize_enum(name: Name, variants: Names)
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Watched<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        self.0.expecting(f)
    }

    // serde_json calls no others.
    forward! { scalars:
        visit_bool(v: bool) visit_i64(v: i64) visit_u64(v: u64) visit_i128(v: i128) visit_u128(v: u128)
        visit_f64(v: f64) visit_str(v: &str) visit_borrowed_str(v: &'de str) visit_string(v: String)
        visit_none() visit_unit()
    }

    forward! { parts:
        visit_some(Deserializer) visit_newtype_struct(Deserializer)
        visit_seq(SeqAccess) visit_map(MapAccess) visit_enum(EnumAccess)
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Watched<S> {
    type Value = S::Value;

    #[inline]
    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<S::Value, D::Error> {
        self.0.deserialize(Watched(from))
    }
}

impl<'de, A: de::SeqAccess<'de>> de::SeqAccess<'de> for Watched<A> {
    type Error = A::Error;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_element_seed(Watched(seed))
    }
}

impl<'de, A: de::MapAccess<'de>> de::MapAccess<'de> for Watched<A> {
    type Error = A::Error;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_key_seed(seed)
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.0.next_value_seed(Watched(seed))
    }
}

impl<'de, A: de::EnumAccess<'de>> de::EnumAccess<'de> for Watched<A> {
    type Error = A::Error;
    type Variant = Watched<A::Variant>;

    #[inline]
    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        self.0.variant_seed(seed).map(|(tag, variant)| (tag, Watched(variant)))
    }
}

impl<'de, A: de::VariantAccess<'de>> de::VariantAccess<'de> for Watched<A> {
    type Error = A::Error;

    #[inline]
    fn unit_variant(self) -> Result<(), A::Error> {
        self.0.unit_variant()
    }

    #[inline]
    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.0.newtype_variant_seed(Watched(seed))
    }

    #[inline]
    fn struct_variant<V: Visitor<'de>>(self, keys: Names, visitor: V) -> Result<V::Value, A::Error> {
        within_struct(keys, || self.0.struct_variant(keys, Watched(visitor)))
    }

    forward! { requests: tuple_variant(len: usize) }
}
