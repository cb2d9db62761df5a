//! The callbacks that `Subscription::run` calls for facts (verified messages) and notices (reports
//! of a possible loss or a change of state). They serve programs that prefer callbacks to a reading
//! loop.

use std::fmt;
use std::io::{self, Write};

use tidings::code::EndReason;
use tidings::{Delivery, Item, Notice};
use tracing::Dispatch;
use tracing::subscriber::NoSubscriber;

use crate::report::contain_panic;

type NoticeHandler<'a> = Option<Box<dyn FnMut(&Notice) + Send + 'a>>;

/// The callbacks for `Subscription::run`. They run one at a time, in stream order.
///
/// A notice without a handler is logged with `tracing`. If the program has no `tracing` subscriber,
/// it is written to standard error, so that no loss goes unreported. A panic in a handler is
/// logged, and delivery continues with the next item.
///
/// ```
/// # use tidings_common::Handlers;
/// let handlers = Handlers::new(|fact| println!("{}", fact.topic()))
///     .on_interrupted(|notice| eprintln!("offline: {notice}"))
///     .on_gap(|notice| eprintln!("reloading: {notice}"));
/// ```
#[must_use = "pass the handlers to `Subscription::run`"]
pub struct Handlers<'a> {
    fact: Box<dyn FnMut(Delivery) + Send + 'a>,
    interrupted: NoticeHandler<'a>,
    gap: NoticeHandler<'a>,
    other: NoticeHandler<'a>,
}

impl<'a> Handlers<'a> {
    /// Calls `on_fact` with each fact.
    pub fn new(on_fact: impl FnMut(Delivery) + Send + 'a) -> Self {
        Self {
            fact: Box::new(on_fact),
            interrupted: None,
            gap: None,
            other: None,
        }
    }

    /// Handles `Notice::Interrupted`: no station carries the subscription at the moment.
    pub fn on_interrupted(mut self, handler: impl FnMut(&Notice) + Send + 'a) -> Self {
        self.interrupted = Some(Box::new(handler));
        self
    }

    /// Handles the notices of missing facts: `Gap`, `Skipped`, `Lagged` and `Dropped`.
    pub fn on_gap(mut self, handler: impl FnMut(&Notice) + Send + 'a) -> Self {
        self.gap = Some(Box::new(handler));
        self
    }

    /// Handles every notice that has no more specific handler.
    pub fn on_notice(mut self, handler: impl FnMut(&Notice) + Send + 'a) -> Self {
        self.other = Some(Box::new(handler));
        self
    }

    /// Passes one item to its handler. Returns the reason if the item ends the subscription.
    pub fn handle(&mut self, item: Item) -> Option<EndReason> {
        match item {
            Item::Fact(fact) => contain_panic("fact", || (self.fact)(fact)),
            Item::Notice(notice) => {
                self.handle_notice(&notice);
                if let Notice::Ended { reason } = *notice {
                    return Some(reason);
                }
            }
            other => tracing::warn!(target: "tidings", "unhandled item: {other:?}"),
        }
        None
    }

    fn handle_notice(&mut self, notice: &Notice) {
        let specific = match notice {
            Notice::Interrupted { .. } => self.interrupted.as_mut(),
            Notice::Gap { .. }
            | Notice::Skipped { .. }
            | Notice::Lagged { .. }
            | Notice::Dropped { .. } => self.gap.as_mut(),
            _ => None,
        };
        match specific.or(self.other.as_mut()) {
            Some(handler) => contain_panic("notice", || handler(notice)),
            None => log(notice),
        }
    }
}

fn log(notice: &Notice) {
    // Every stream catches up, and the caller gets the reason for the end as a return value.
    if matches!(notice, Notice::CaughtUp | Notice::Ended { .. }) {
        tracing::info!(target: "tidings", "{notice}");
    } else if tracing::dispatcher::get_default(Dispatch::is::<NoSubscriber>) {
        writeln!(io::stderr(), "tidings: unhandled notice: {notice}").ok();
    } else {
        tracing::warn!(target: "tidings", "unhandled notice: {notice}");
    }
}

impl fmt::Debug for Handlers<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handlers").finish_non_exhaustive()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::mpsc::{Sender, channel};

    use tidings::WallMs;
    use tidings::code::{CloseReason, DiagnosticCode};
    use tidings::diagnostic::Diagnostics;
    use tracing::span::{Attributes, Id, Record};

    use super::*;

    /// Sends each logged event as text.
    struct Log(Sender<String>);

    impl tracing::Subscriber for Log {
        fn enabled(&self, _: &tracing::Metadata<'_>) -> bool {
            true
        }
        fn event(&self, event: &tracing::Event<'_>) {
            self.0.send(format!("{event:?}")).unwrap();
        }
        fn new_span(&self, _: &Attributes<'_>) -> Id {
            Id::from_u64(1)
        }
        fn record(&self, _: &Id, _: &Record<'_>) {}
        fn record_follows_from(&self, _: &Id, _: &Id) {}
        fn enter(&self, _: &Id) {}
        fn exit(&self, _: &Id) {}
    }

    pub(crate) fn logged(run: impl FnOnce()) -> Vec<String> {
        let (sender, lines) = channel();
        tracing::subscriber::with_default(Log(sender), run);
        lines.try_iter().collect()
    }

    #[test]
    fn each_notice_reaches_one_handler_or_the_log() {
        let from = WallMs::new(1);
        let notices = [
            Notice::Interrupted {
                from,
                reason: CloseReason::Io,
            },
            Notice::Lagged {
                missed: 3,
                notices: 0,
                first: None,
                from,
                to: from,
            },
            Notice::Resumed { recovered: 2 },
        ];
        let run = |mut handlers: Handlers<'_>| {
            logged(|| {
                for notice in notices.clone() {
                    assert_eq!(handlers.handle(Item::Notice(notice.into())), None);
                }
            })
        };
        let (mut interruptions, mut gaps, mut others) = (vec![], vec![], vec![]);
        let lines = run(Handlers::new(drop)
            .on_interrupted(|notice| interruptions.push(notice.clone()))
            .on_gap(|notice| gaps.push(notice.clone())));
        assert_eq!(interruptions, notices[..1]);
        assert_eq!(gaps, notices[1..2]);
        assert!(matches!(&lines[..], [line] if line.contains(&notices[2].to_string())));

        let lines = run(Handlers::new(drop)
            .on_interrupted(|_| panic!("a bug in a handler"))
            .on_notice(|notice| others.push(notice.clone())));
        assert_eq!(others, notices[1..]);
        assert!(matches!(&lines[..], [line] if line.contains("handler panicked")));
    }

    #[test]
    fn catching_up_is_no_unhandled_notice() {
        let caught_up = Item::Notice(Notice::CaughtUp.into());
        let lines = logged(|| _ = Handlers::new(drop).handle(caught_up));
        assert!(matches!(&lines[..], [line] if !line.contains("unhandled")));
    }

    #[test]
    fn a_diagnostic_is_logged_with_its_reason() {
        let (now, code) = (tidings::Instant::ORIGIN, DiagnosticCode::ConnectFailed);
        let diagnostic = Diagnostics::default().record(now, code, None, "unknown_host");
        let lines = logged(|| crate::Reporter::default().report(diagnostic.unwrap(), None));
        assert!(lines[0].contains("connect_failed") && lines[0].contains("unknown_host"));
    }

    #[test]
    fn a_failed_dial_is_logged_with_its_message() {
        use crate::Hosted;
        let settings = crate::NodeSettings::new(tidings::crypto::SecretKey::from_seed([1; 32]));
        let mut parts = settings
            .station("tcp://127.0.0.1:1")
            .unwrap()
            .build()
            .unwrap();
        let (client, now) = (&mut parts.client, parts.clock.now());
        let Some(tidings::Action::Dial { station }) = client.poll_action() else {
            panic!("a new client dials");
        };
        let error = std::io::Error::other("the proxy wants a password");
        client.dial_failed(now, station, crate::dial_failure(&error));
        let Some(tidings::Action::Report(diagnostic)) = client.poll_action() else {
            panic!("a failed dial is reported");
        };
        let cause = client.cause_of(&diagnostic);
        let lines = logged(|| parts.reporter.report(diagnostic, cause.as_ref()));
        assert!(lines[0].contains("the proxy wants a password"), "{lines:?}");
    }
}
