//! Wire forms that have the fields or variants of the type that they stand for. [`mirror!`] declares one, and derives
//! the conversions in both directions by name.
//!
//! Names, and the nesting of structs, are not encoded. So the bytes are the declared fields in their order, and for an
//! enum first the number of the variant in its list.

use std::sync::Arc;

use bytes::Bytes;

use super::blob::Blob;

/// The wire form of a `T`.
pub(crate) trait Mirror<'a, T>: Sized {
    fn of(value: &'a T) -> Self;

    /// The value. Its [`Bytes`] are slices of `input`, or copies if there is none.
    fn restore_with(self, input: Option<&Bytes>) -> T;

    /// The value, with slices of `input`, from which it was decoded.
    fn restore_in(self, input: &Bytes) -> T {
        self.restore_with(Some(input))
    }

    /// The value, with copied bytes.
    fn restore(self) -> T {
        self.restore_with(None)
    }
}

/// Has no value, so no bytes decode to it.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) enum Retired {}

/// Declares a wire form: `struct PutV1 for PutRequest { .. }`, or the same for an enum. The fields of a tuple variant
/// need names too. `[Name]` reserves the number of a variant that no longer exists.
macro_rules! mirror {
    (
        $(#[$attribute:meta])*
        $visibility:vis struct $mirror:ident $(<$a:lifetime>)? for $type:ident {
            $($(#[$note:meta])* $field:ident: $wire:ty,)*
        }
    ) => {
        $(#[$attribute])*
        #[derive(serde::Serialize, serde::Deserialize)]
        $visibility struct $mirror $(<$a>)? {
            $($(#[$note])* $field: $wire,)*
        }

        impl<'a> Mirror<'a, $type> for $mirror $(<$a>)? {
            fn of(value: &'a $type) -> Self {
                Self { $($field: Mirror::of(&value.$field),)* }
            }

            fn restore_with(self, input: Option<&bytes::Bytes>) -> $type {
                $type { $($field: self.$field.restore_with(input),)* }
            }
        }
    };
    (
        $(#[$attribute:meta])*
        $visibility:vis enum $mirror:ident $(<$a:lifetime>)? for $type:ident {
            $($([$retired:ident])* $variant:ident
                $(($($(#[$item_note:meta])* $item:ident: $item_wire:ty),*))?
                $({ $($(#[$note:meta])* $field:ident: $wire:ty),* })?,
            )*
        }
    ) => {
        $(#[$attribute])*
        #[derive(serde::Serialize, serde::Deserialize)]
        $visibility enum $mirror $(<$a>)? {
            $(
                $($retired($crate::store::codec::mirror::Retired),)*
                $variant $(($($(#[$item_note])* $item_wire),*))? $({ $($(#[$note])* $field: $wire),* })?,
            )*
        }

        impl<'a> Mirror<'a, $type> for $mirror $(<$a>)? {
            fn of(value: &'a $type) -> Self {
                match value {
                    $($type::$variant $(($($item),*))? $({ $($field),* })? =>
                        Self::$variant $(($(Mirror::of($item)),*))? $({ $($field: Mirror::of($field)),* })?,)*
                }
            }

            fn restore_with(self, _input: Option<&bytes::Bytes>) -> $type {
                match self {
                    $(Self::$variant $(($($item),*))? $({ $($field),* })? => $type::$variant
                        $(($($item.restore_with(_input)),*))? $({ $($field: $field.restore_with(_input)),* })?,)*
                }
            }
        }
    };
}
pub(super) use mirror;

/// Makes an existing type the wire form of another, given the conversion to it and the one back.
macro_rules! convert {
    ($wire:ty as $type:ty: |$value:ident| $of:expr, |$mirror:ident| $restore:expr) => {
        impl<'a> Mirror<'a, $type> for $wire {
            fn of($value: &'a $type) -> Self {
                $of
            }

            fn restore_with(self, _: Option<&bytes::Bytes>) -> $type {
                let $mirror = self;
                $restore
            }
        }
    };
}
pub(super) use convert;

convert!(bool as bool: |value| *value, |wire| wire);
convert!(u32 as u32: |value| *value, |wire| wire);
convert!(u64 as u64: |value| *value, |wire| wire);
convert!(i64 as i64: |value| *value, |wire| wire);
convert!(String as String: |value| value.clone(), |wire| wire);
convert!(&'a str as String: |value| value, |wire| wire.to_owned());
convert!(Blob<'a> as Vec<u8>: |value| Blob(value), |wire| wire.0.to_vec());
convert!(Blob<'a> as Arc<[u8]>: |value| Blob(value), |wire| wire.0.into());

impl<'a> Mirror<'a, Bytes> for Blob<'a> {
    fn of(value: &'a Bytes) -> Self {
        Blob(value)
    }

    fn restore_with(self, input: Option<&Bytes>) -> Bytes {
        input.map_or_else(|| Bytes::copy_from_slice(self.0), |input| input.slice_ref(self.0))
    }
}

impl<'a, T, M: Mirror<'a, T>> Mirror<'a, Option<T>> for Option<M> {
    fn of(value: &'a Option<T>) -> Self {
        value.as_ref().map(M::of)
    }

    fn restore_with(self, input: Option<&Bytes>) -> Option<T> {
        self.map(|mirror| mirror.restore_with(input))
    }
}

impl<'a, T, M: Mirror<'a, T>> Mirror<'a, Vec<T>> for Vec<M> {
    fn of(values: &'a Vec<T>) -> Self {
        values.iter().map(M::of).collect()
    }

    fn restore_with(self, input: Option<&Bytes>) -> Vec<T> {
        self.into_iter().map(|mirror| mirror.restore_with(input)).collect()
    }
}

impl<'a, T, U, M: Mirror<'a, T>, N: Mirror<'a, U>> Mirror<'a, (T, U)> for (M, N) {
    fn of((first, second): &'a (T, U)) -> Self {
        (M::of(first), N::of(second))
    }

    fn restore_with(self, input: Option<&Bytes>) -> (T, U) {
        (self.0.restore_with(input), self.1.restore_with(input))
    }
}

impl<'a, T, E, M: Mirror<'a, T>, F: Mirror<'a, E>> Mirror<'a, Result<T, E>> for Result<M, F> {
    fn of(value: &'a Result<T, E>) -> Self {
        value.as_ref().map(M::of).map_err(F::of)
    }

    fn restore_with(self, input: Option<&Bytes>) -> Result<T, E> {
        self.map(|mirror| mirror.restore_with(input)).map_err(|mirror| mirror.restore_with(input))
    }
}
