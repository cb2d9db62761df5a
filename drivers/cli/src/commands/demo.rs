//! `tidings demo`: shows a new user that subscribers get every message or a notice of its loss,
//! even through outages. It runs three stations (servers), two publishers, four subscribers and a
//! sealed (end-to-end encrypted) group on loopback.
//!
//! Stations A and B form a mesh, and the publisher reaches B only through A. Station C stands
//! alone. It has the realm (namespace) `demo` in memory and keeps a second realm on disk, so its
//! restart shows a reported loss beside a complete replay. The demo injects outages and then
//! accounts for every record. Beside that, a fourth station withholds the end of an audit log.

pub(super) mod args;
mod audit;
mod data;
mod error;
mod faults;
mod ledger;
mod proxy;
mod reader;
mod screen;
mod sealed_group;
mod setup;
mod suspend;

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tidings::{Outcome, Publish, RealmId, Refusal};
use tidings_tokio::{Node, Pending};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::terminal::exit::{Exit, Failure, output_failed, print};
use crate::terminal::format;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;
use args::DemoArgs;
use data::Day;
use error::broken;
use ledger::Row;
use screen::Screen;
use sealed_group::{Report, SealedGroup};
use setup::Setup;

const TOPIC: &str = "demo/noaa/weather/seattle/day_v1";
/// The interval for publishing and redrawing.
const TICK: Duration = Duration::from_millis(40);

/// Runs `tidings demo`.
pub(crate) async fn run(args: DemoArgs) -> Result<Exit, Failure> {
    let days = Arc::new(data::days());
    let (mut setup, faults, events) = Setup::start(&days).await?;
    let screen = Screen::new(args.json);
    let began = Instant::now();
    let mut view = View {
        screen,
        failed: None,
        began,
        events,
    };
    let opened = view.screen.open(
        days.len(),
        setup.addresses(),
        setup::SLOWED_BY.as_millis(),
        &setup.attach(),
    );
    view.keep(opened);

    let pace = Duration::from_secs(args.seconds);
    let sealed_group = SealedGroup::open(&setup.station(), pace, faults.announcer.clone()).await?;
    let mut sealed_group = tokio::spawn(sealed_group.play(pace));
    // Creating its files blocks a thread. A sabotage concerns only the ledger of the days.
    let audit = || tokio::task::spawn_blocking(|| Handle::current().block_on(audit::play()));
    let audit = args.sabotage.is_none().then(audit);
    let mut faults = tokio::spawn(faults.inject(pace));
    let mut publisher = Publisher::new(&setup.publisher, setup::REALM, &days);
    let mut resender = Publisher::new(&setup.resender, faults::KEPT_REALM, &days);
    let playing = play([&mut publisher, &mut resender], &mut setup, &mut view, pace);
    Shutdown::cancels(playing).await.transpose()?;
    let published = publisher.published;
    resender.publish_until(published).await?;
    // Stop early if the user interrupted or the output failed.
    let (restartable, sealed) = if view.failed.is_some() {
        faults.abort();
        sealed_group.abort();
        (None, None)
    } else {
        let restartable = view.until(&mut faults, &mut setup, published).await?;
        let sealed = Shutdown::cancels(view.until(&mut sealed_group, &mut setup, published)).await;
        sealed_group.abort();
        (Some(restartable), sealed.transpose()?)
    };
    let audited = match audit {
        Some(mut audit) => Some(view.until(&mut audit, &mut setup, published).await?),
        None => None,
    };
    let outcomes = publisher.settle().await;
    setup.settle(published).await;
    view.refresh(&mut setup, published);

    let (mut accounts, totals) = setup.shutdown(restartable).await;
    let sabotaged = args
        .sabotage
        .and_then(|how| Some(accounts.first_mut()?.sabotage(how)));
    let dates: Vec<&str> = days.iter().map(|day| day.date).collect();
    let rows: Vec<Row> = accounts
        .iter()
        .map(|account| account.close(published, &dates))
        .collect();
    let (kept, in_memory): (Vec<&Row>, Vec<&Row>) = rows.iter().partition(|row| row.is_kept);
    let mut findings: Vec<String> = rows
        .iter()
        .flat_map(|row| row.findings.iter().cloned())
        .collect();
    if outcomes.routed != published as u64 {
        findings.push(format!(
            "publisher: {} of {published} were routed",
            outcomes.routed
        ));
    }
    findings.extend(sealed.iter().flat_map(Report::findings));
    findings.extend(audited.iter().filter_map(audit::Report::finding));
    let balances = findings.is_empty() && rows.iter().all(Row::balances);
    if args.json {
        let ledger = json!({
            "published": published,
            "routed": outcomes.routed,
            "second_copies_dropped": totals.duplicates,
            "forwarded": totals.forwarded,
            "seconds": began.elapsed().as_secs_f64(),
            "sabotage": sabotaged,
            "subscribers": in_memory.into_iter().map(Row::json).collect::<Vec<_>>(),
            "kept": kept.first().map(|row| row.json()),
            "sealed": sealed.as_ref().map(Report::json),
            "audit": audited.as_ref().map(audit::Report::json),
            "findings": findings,
            "silently_lost": rows.iter().map(|row| row.silently_lost).sum::<u64>(),
            "balances": balances,
        });
        print(&format!("{ledger:#}\n"))?;
    } else {
        let answers = format!(
            "{} routed of {} published, {} duplicates dropped, {}",
            format::count(outcomes.routed),
            format::count(published as u64),
            format::count(totals.duplicates),
            format::duration(began.elapsed()),
        );
        let next = next_steps(sabotaged.as_deref());
        let mut scenes = sealed.as_ref().map_or_else(String::new, Report::lines);
        scenes.extend(audited.as_ref().map(audit::Report::line));
        let closed = view
            .screen
            .close(&rows, &scenes, &answers, &findings, &next);
        view.keep(closed);
    }
    match view.failed {
        Some(error) => output_failed(&error),
        None if balances => Ok(Exit::Done),
        None => {
            if args.json {
                log(format_args!(
                    "the ledger does not balance: {}",
                    findings.join("; ")
                ));
            }
            Ok(Exit::Lost)
        }
    }
}

fn next_steps(sabotaged: Option<&str>) -> String {
    let program = format::program();
    match sabotaged {
        Some(sabotaged) => format!("sabotage: {sabotaged}\n"),
        None => format!("try next: {program} demo --sabotage drop; {program} explain gap\n"),
    }
}

/// The screen and its first write error, which is reported when the run ends.
struct View {
    screen: Screen,
    failed: Option<std::io::Error>,
    began: Instant,
    /// Messages about injected faults.
    events: mpsc::Receiver<String>,
}

impl View {
    fn keep(&mut self, written: std::io::Result<()>) {
        if let (Err(error), None) = (written, &self.failed) {
            self.failed = Some(error);
        }
    }

    /// Updates the screen until the task finishes.
    async fn until<T>(
        &mut self,
        task: &mut JoinHandle<Result<T, Failure>>,
        setup: &mut Setup,
        published: usize,
    ) -> Result<T, Failure> {
        loop {
            tokio::select! {
                done = &mut *task => return done.map_err(|error| broken(&error))?,
                () = tokio::time::sleep(TICK) => self.refresh(setup, published),
            }
        }
    }

    /// Shows new events and the current progress.
    fn refresh(&mut self, setup: &mut Setup, published: usize) {
        let after = self.began.elapsed();
        let view = std::iter::from_fn(|| self.events.try_recv().ok());
        let news: Vec<String> = view.chain(setup.news()).collect();
        for what in &news {
            let written = self.screen.announce(after, what);
            self.keep(written);
        }
        let written = self.screen.show(&setup.progress(published));
        self.keep(written);
    }
}

/// Publishes at a steady rate and updates the screen, until finished or interrupted.
async fn play(
    [publisher, resender]: [&mut Publisher<'_>; 2],
    setup: &mut Setup,
    view: &mut View,
    pace: Duration,
) -> Result<(), Failure> {
    let began = Instant::now();
    let mut tick = tokio::time::interval(TICK);
    while publisher.published < publisher.days.len() && view.failed.is_none() {
        tick.tick().await;
        let share = began.elapsed().as_secs_f64() / pace.as_secs_f64();
        let due = (publisher.days.len() as f64 * share).ceil() as usize;
        publisher
            .publish_until(due.min(publisher.days.len()))
            .await?;
        resender.publish_until(publisher.published).await?;
        view.refresh(setup, publisher.published);
    }
    Ok(())
}

/// Counts of publish outcomes.
struct Outcomes {
    routed: u64,
}

/// Publishes the days in order.
struct Publisher<'a> {
    node: Node,
    realm: RealmId,
    days: &'a [Day],
    published: usize,
    pending: Vec<Pending>,
}

impl<'a> Publisher<'a> {
    fn new(node: &Node, realm: &str, days: &'a [Day]) -> Self {
        Self {
            node: node.clone(),
            realm: RealmId::of_name(realm),
            days,
            published: 0,
            pending: Vec::new(),
        }
    }

    /// Publishes until `due` days have been sent.
    async fn publish_until(&mut self, due: usize) -> Result<(), Failure> {
        while let Some(day) = self.days[..due].get(self.published) {
            let mut request =
                Publish::new(self.realm, TOPIC, &day.payload()).map_err(|error| broken(&error))?;
            loop {
                match self.node.try_publish(request) {
                    Ok(pending) => break self.pending.push(pending),
                    Err(refused) if refused.reason == Refusal::WouldBlock => {
                        self.node.ready_to_publish().await;
                        request = refused.request;
                    }
                    Err(refused) => return Err(broken(&refused.reason)),
                }
            }
            self.published += 1;
        }
        Ok(())
    }

    /// Waits for all outcomes.
    async fn settle(self) -> Outcomes {
        let mut routed = 0;
        for pending in self.pending {
            routed += u64::from(matches!(pending.await, Outcome::Routed { .. }));
        }
        Outcomes { routed }
    }
}
