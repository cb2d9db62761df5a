//! Forwards the core's diagnostics to `tracing` and to the application.

use std::fmt;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use tidings::DialFailure;
use tidings::code::{CloseReason, DiagnosticCode, PublishRefusal};
use tidings::diagnostic::Diagnostic;
use tidings::outbox::Cause;
use tracing::dispatcher;
use tracing::subscriber::NoSubscriber;

type Callback = dyn Fn(Diagnostic) + Send + Sync;

/// The destination of `Action::Report`. The default logs under the target `tidings::report`.
#[derive(Clone, Default)]
pub struct Reporter(Option<Arc<AssertUnwindSafe<Box<Callback>>>>);

impl Reporter {
    pub(crate) fn new(callback: impl Fn(Diagnostic) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(AssertUnwindSafe(Box::new(callback)))))
    }

    /// Logs a diagnostic and calls the application. The driver must not hold its lock, because the
    /// application may call back into the driver. `cause` comes from [`Hosted::cause_of`].
    ///
    /// [`Hosted::cause_of`]: crate::Hosted::cause_of
    pub fn report(&self, diagnostic: Diagnostic, cause: Option<&DialFailure>) {
        let Diagnostic {
            code,
            count,
            reason,
            ..
        } = diagnostic;
        let station = diagnostic.station.map(|station| station.0);
        if code == DiagnosticCode::DeliveryResumed || reason == CloseReason::Normal.text() {
            tracing::info!(target: "tidings::report", count, station, reason, "{}", code.text());
        } else {
            let refusal = PublishRefusal::from_text(reason)
                .filter(|_| code == DiagnosticCode::PublicationDelayed)
                .map(|it| Cause::Refused(it).to_string());
            let cause = refusal.as_deref().or_else(|| cause?.message());
            tracing::warn!(target: "tidings::report", count, station, reason, cause, "{}", code.text());
        }
        if let Some(callback) = &self.0 {
            contain_panic("report", || (callback.0)(diagnostic));
        }
    }
}

impl fmt::Debug for Reporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Reporter")
    }
}

/// Logs a warning with `tracing`, or on standard error if the program has no subscriber for it.
pub(crate) fn warn(text: fmt::Arguments<'_>) {
    match dispatcher::get_default(|to| to.is::<NoSubscriber>()) {
        true => _ = writeln!(std::io::stderr(), "tidings: {text}"),
        false => tracing::warn!(target: "tidings", "{text}"),
    }
}

/// Lets `work` log to this thread's `tracing` subscriber when it runs on another thread.
pub fn with_current_subscriber<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let subscriber = dispatcher::get_default(Clone::clone);
    // Setting any subscriber would turn off the fallback from `tracing` to `log`.
    move || match subscriber.is::<NoSubscriber>() {
        true => work(),
        false => dispatcher::with_default(&subscriber, work),
    }
}

/// Runs a callback of the application. A panic is logged and does not stop the driver.
pub(crate) fn contain_panic(handler: &str, call: impl FnOnce()) {
    if catch_unwind(AssertUnwindSafe(call)).is_err() {
        tracing::error!(target: "tidings", "the {handler} handler panicked");
    }
}
