//! The typed names that workflow code and its callers share.

use std::borrow::Cow;
use std::fmt::{self, Debug};
use std::marker::PhantomData;

macro_rules! names {
    ($($(#[$doc:meta])+ $kind:ident<$($types:ident),+>($($part:ident),+);)+) => {$(
        $(#[$doc])+
        pub struct $kind<$($types),+> {
            $(pub(crate) $part: Cow<'static, str>,)+
            types: PhantomData<fn() -> ($($types,)+)>,
        }

        impl<$($types),+> $kind<$($types),+> {
            /// Returns the typed name, usually for a constant.
            pub const fn new($($part: &'static str),+) -> Self {
                Self { $($part: Cow::Borrowed($part),)+ types: PhantomData }
            }

            /// Like [`Self::new`], for a name that the program computes.
            pub fn named($($part: impl Into<String>),+) -> Self {
                Self { $($part: Cow::Owned($part.into()),)+ types: PhantomData }
            }

            /// Returns the name as a text.
            pub fn name(&self) -> &str {
                &self.name
            }
        }

        impl<$($types),+> Clone for $kind<$($types),+> {
            fn clone(&self) -> Self {
                Self { $($part: self.$part.clone(),)+ types: PhantomData }
            }
        }

        impl<$($types),+> Debug for $kind<$($types),+> {
            fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
                f.debug_tuple(stringify!($kind))$(.field(&self.$part))+.finish()
            }
        }
    )+};
}

names! {
    /// The name of a workflow, with the types of its input and its result.
    Workflow<I, O>(name);
    /// The name of a message that a run buffers until its code reads it. One of another type stays unread.
    Signal<T>(name);
    /// The name of a question to a run, with the types of its input and its answer.
    Query<I, O>(name);
    /// The name of a request that changes a run, with the types of its input and its result.
    Update<I, O>(name);
    /// The name of a run's output that clients read while it grows, with the type of its items.
    Stream<T>(name);
    /// The name of a step that the [step workers](crate::StepWorker) of a pool run, in any language.
    RemoteStep<I, O>(pool, name);
}
