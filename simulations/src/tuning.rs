//! Makes a detector or a placement rule from the keys of a plan's `[rival]`, which are the fields of a struct.

use std::{fmt, sync::Arc};

use serde::{
    Deserializer,
    de::{self, DeserializeOwned, Visitor, value::UnitDeserializer},
    forward_to_deserialize_any,
};

type Make<T> = dyn Fn(toml::Table) -> Result<T, String> + Send + Sync;

/// The keys that a rival has, and the function that makes it from their values.
#[derive(Clone)]
pub(crate) struct Tunable<T> {
    keys: &'static [&'static str],
    make: Arc<Make<T>>,
}

impl<T> Tunable<T> {
    /// `P` is a struct, or `()`.
    pub(crate) fn new<P: DeserializeOwned>(
        make: impl Fn(P) -> Result<T, String> + Send + Sync + 'static,
    ) -> Self {
        let mut keys = FieldNames(&[]);
        // This fails on purpose, once the struct has told its fields.
        let _ = P::deserialize(&mut keys);
        let read = |values: toml::Table| {
            P::deserialize(UnitDeserializer::<de::value::Error>::new())
                .or_else(|_| values.try_into())
                .map_err(|error: toml::de::Error| error.to_string().trim().replace('\n', " "))
        };
        Self {
            keys: keys.0,
            make: Arc::new(move |values| make(read(values)?)),
        }
    }

    pub(crate) fn keys(&self) -> &'static [&'static str] {
        self.keys
    }

    /// Takes only its own keys. The others may be for other rivals of a sweep.
    pub(crate) fn make(&self, values: &toml::Table) -> Result<T, String> {
        let mut own = values.clone();
        own.retain(|key, _| self.keys.contains(&key));
        (self.make)(own).map_err(|what| format!("rival: {what}"))
    }
}

impl<T> fmt::Debug for Tunable<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.keys).finish()
    }
}

/// Notes the names of the fields for which a struct asks.
struct FieldNames(&'static [&'static str]);

impl<'de> Deserializer<'de> for &mut FieldNames {
    type Error = de::value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(de::Error::custom("it has no values"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        self.0 = fields;
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}
