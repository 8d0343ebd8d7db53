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
    ///
    /// ```
    /// # use fusee::{Config, Ctx, Result, Workflow};
    /// const GREET: Workflow<String, String> = Workflow::new("greet");
    ///
    /// async fn greet(ctx: Ctx, name: String) -> Result<String> {
    ///     Ok(format!("hello, {name}, from {}", ctx.info().id))
    /// }
    ///
    /// let config = Config::new().workflow(GREET.define(greet).version("2"));
    /// ```
    Workflow<I, O>(name);
    /// The name of a message that a run buffers until its code reads it. One of another type stays unread.
    ///
    /// ```
    /// # use fusee::{Ctx, Failure, Result, Run, Signal};
    /// # use std::time::Duration;
    /// const APPROVED: Signal<bool> = Signal::new("approved");
    ///
    /// async fn expense(ctx: Ctx, (): ()) -> Result<bool> {
    ///     let answer = ctx.wait_for(APPROVED).timeout(Duration::from_hours(72)).await?;
    ///     Ok(answer.unwrap_or(false))
    /// }
    ///
    /// async fn approve(run: &Run<bool>) -> Result<(), Failure> {
    ///     run.signal(APPROVED, &true).id("click-1").await
    /// }
    /// ```
    Signal<T>(name);
    /// The name of a question to a run, with the types of its input and its answer.
    ///
    /// ```
    /// # use fusee::{Ctx, Failure, Query, Result, Run};
    /// # use std::time::Duration;
    /// const STAGE: Query<(), String> = Query::new("stage");
    ///
    /// async fn delivery(ctx: Ctx, city: String) -> Result<()> {
    ///     ctx.on_query(STAGE, move |()| Ok(format!("on its way to {city}")));
    ///     ctx.sleep("transit", Duration::from_hours(48)).await
    /// }
    ///
    /// async fn track(run: &Run<()>) -> Result<String, Failure> {
    ///     run.query(STAGE, &()).await
    /// }
    /// ```
    Query<I, O>(name);
    /// The name of a request that changes a run, with the types of its input and its result.
    ///
    /// ```
    /// # use fusee::{Ctx, Failure, Result, Run, Update};
    /// # use std::time::Duration;
    /// # use std::{cell::Cell, rc::Rc};
    /// const BID: Update<u64, u64> = Update::new("bid");
    ///
    /// async fn auction(ctx: Ctx, reserve: u64) -> Result<u64> {
    ///     let highest = Rc::new(Cell::new(reserve));
    ///     let (checked, changed) = (highest.clone(), highest.clone());
    ///     ctx.on_validated_update(
    ///         BID,
    ///         move |&cents| if cents > checked.get() { Ok(()) } else { Err("bid more".into()) },
    ///         async move |cents| Ok(changed.replace(cents)),
    ///     );
    ///     ctx.sleep("bidding", Duration::from_hours(1)).await?;
    ///     Ok(highest.get())
    /// }
    ///
    /// async fn outbid(run: &Run<u64>) -> Result<u64, Failure> {
    ///     run.update(BID, &250).await // The answer is the previous bid.
    /// }
    /// ```
    Update<I, O>(name);
    /// The name of a run's output that clients read while it grows, with the type of its items.
    ///
    /// ```
    /// # use fusee::{Result, Run, Step, Stream};
    /// const PROGRESS: Stream<u32> = Stream::new("progress");
    ///
    /// async fn import(step: Step, pages: u32) -> Result<()> {
    ///     for page in 0..pages {
    ///         step.write(PROGRESS, &page).await?; // Workflow code calls ctx.write.
    ///     }
    ///     Ok(())
    /// }
    ///
    /// async fn follow(run: &Run<()>) -> Result<()> {
    ///     let mut reader = run.read(PROGRESS, 0);
    ///     while let Some(entry) = reader.next().await? {
    ///         match entry.item {
    ///             Some(page) => println!("at page {page}"),
    ///             None => println!("the step runs again"),
    ///         }
    ///     }
    ///     Ok(())
    /// }
    /// ```
    Stream<T>(name);
    /// The name of a step that the [step workers](crate::StepWorker) of a pool run, in any language, or the
    /// engines that [serve](crate::Engine::serve) it.
    RemoteStep<I, O>(pool, name);
}
