//! Holds a part that a program links only if it starts it.
//!
//! Frames and timers can reach every part of a client, so direct calls would put them all into
//! every firmware. An optional part therefore has a trait, which lists all that those common paths
//! need from it. Only the call that starts the part names the implementation. In a program without
//! that call, the linker leaves out the part's code, its constructor and its destructor.
//!
//! A common path must use [`Optional::get`], and do without the part what it would do with an empty
//! one. The part's own public calls may use its [`state`](Optional::state) directly, because a
//! program that makes them has asked for the part. `drivers/embedded/firmware/run` checks the
//! result.
//!
//! Code that needs the whole client cannot be a part, because the client would have to lend itself
//! to something that it owns. Such code implements a [`Stateless`] trait instead.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;
use core::panic::{RefUnwindSafe, UnwindSafe};

/// The supertrait of each optional part's trait. It keeps the automatic traits of the part's owner.
pub(crate) trait Part: Send + Sync + UnwindSafe + RefUnwindSafe {
    /// The one type that implements the part's trait.
    type State;

    fn state(&self) -> &Self::State;

    fn state_mut(&mut self) -> &mut Self::State;
}

impl<T: Send + Sync + UnwindSafe + RefUnwindSafe> Part for T {
    type State = T;

    fn state(&self) -> &T {
        self
    }

    fn state_mut(&mut self) -> &mut T {
        self
    }
}

/// The supertrait of optional code whose state stays in the client, which keeps a `&'static dyn`.
pub(crate) trait Stateless: fmt::Debug + Sync + RefUnwindSafe {}

impl<T: fmt::Debug + Sync + RefUnwindSafe> Stateless for T {}

/// A part that may not have been started. `P` is `dyn` of its trait.
pub(crate) struct Optional<P: ?Sized>(Option<Box<P>>);

impl<P: Part + ?Sized> Optional<P> {
    pub(crate) fn new(part: Option<Box<P>>) -> Self {
        Self(part)
    }

    /// Installs the part, unless it is there already.
    pub(crate) fn start(&mut self, new: impl FnOnce() -> Box<P>) -> &mut P::State {
        P::state_mut(self.0.get_or_insert_with(new))
    }

    pub(crate) fn get(&self) -> Option<&P> {
        self.0.as_deref()
    }

    pub(crate) fn get_mut(&mut self) -> Option<&mut P> {
        self.0.as_deref_mut()
    }

    pub(crate) fn state(&self) -> Option<&P::State> {
        self.get().map(P::state)
    }

    pub(crate) fn state_mut(&mut self) -> Option<&mut P::State> {
        self.get_mut().map(P::state_mut)
    }
}

impl<T, P: Part<State = Vec<T>> + ?Sized> Optional<P> {
    /// The items of a part whose state is a list.
    pub(crate) fn items(&self) -> &[T] {
        self.state().map_or(&[], Vec::as_slice)
    }

    /// The first item that passes the test.
    pub(crate) fn find_mut(&mut self, test: impl Fn(&T) -> bool) -> Option<&mut T> {
        self.state_mut()?.iter_mut().find(|item| test(item))
    }

    /// Removes the first item that passes the test.
    pub(crate) fn remove(&mut self, test: impl Fn(&T) -> bool) -> Option<T> {
        let items = self.state_mut()?;
        Some(items.remove(items.iter().position(test)?))
    }
}

impl<P: ?Sized> Default for Optional<P> {
    fn default() -> Self {
        Self(None)
    }
}

/// `Debug` is no supertrait of [`Part`], because every program would then link the formatting.
impl<P: Part<State: fmt::Debug> + ?Sized> fmt::Debug for Optional<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state().fmt(f)
    }
}
