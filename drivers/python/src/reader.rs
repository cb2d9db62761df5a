//! The native half of Python's `Reader`, with which a program receives a subscription's messages
//! and commits its read position. Several threads or tasks may share it.
//!
//! It wraps the mio driver's reader with a timeout of zero, so that no caller holds the lock while
//! it waits. `next` and `next_fact` return a `Step`, which Python polls, and each item goes to one
//! caller. After `close`, waiting calls see the end of the stream. If a reader with `until_now` had
//! history left, they raise `Closed` instead, so that a part is not taken for the whole.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;
use std::time::Duration;

use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDateTime, PyDelta};
use tidings::tally::Demand;
use tidings::{Start, WallMs};
use tidings_common::node::Driver;
use tidings_mio::{Node, NodeError, Read, Since};

use crate::arguments;
use crate::errors::{Closed, Failure, InvalidArgument, node_error};
use crate::fact::Fact;
use crate::notice::Notice;
use crate::overdue::Awaited;
use crate::owned::Owned;
use crate::step::{Lookout, Queue, Step, until};

/// The options of `read`, from the attributes of `_types.ReadOptions`.
#[derive(FromPyObject)]
pub(crate) struct Options<'py> {
    sources: Bound<'py, PyAny>,
    since: Option<Bound<'py, PyAny>>,
    last: bool,
    worker: bool,
    until_now: bool,
    until: Option<Bound<'py, PyAny>>,
    complete: Bound<'py, PyAny>,
    complete_from: Option<Bound<'py, PyAny>>,
    resume: Option<PathBuf>,
    /// `...` unless the program keeps the position.
    resume_from: Bound<'py, PyAny>,
}

impl Options<'_> {
    fn apply(self, node: &Node, filter: &str) -> PyResult<Read<Node>> {
        let conflict = |both| Err(InvalidArgument::new_err(format!("pass only one of {both}")));
        let mut read = node.read(filter, arguments::sources(&self.sources)?);
        read = match (&self.since, self.last) {
            (Some(_), true) => return conflict("since and last"),
            (Some(start), false) => read.since(since("since", start)?),
            (None, true) => read.last(),
            (None, false) => read,
        };
        let keeps_position = !self.resume_from.is(self.resume_from.py().Ellipsis());
        read = match (self.resume, keeps_position) {
            (Some(_), true) => return conflict("resume and resume_from"),
            (Some(file), false) => read.resume(file),
            (None, true) => {
                read.resume_from(self.resume_from.extract::<Option<Vec<u8>>>()?.as_deref())
            }
            (None, false) => read,
        };
        if let Some(demand) = demand(&self.complete, self.complete_from.as_ref())? {
            let start = |time: Option<_>| time.map_or(Start::Oldest, Start::Time);
            read = read
                .complete_from(start(demand.from))
                .complete_until(start(demand.until));
        }
        if self.worker {
            read = read.worker();
        }
        if let Some(end) = &self.until {
            read = read.until(since("until", end)?);
        }
        Ok(match self.until_now {
            true => read.until_now(),
            false => read,
        })
    }
}

/// `complete` is a bool, or the time that each proof must reach.
pub(crate) fn demand(
    complete: &Bound<'_, PyAny>,
    from: Option<&Bound<'_, PyAny>>,
) -> PyResult<Option<Demand>> {
    let until = match (complete.extract::<bool>(), from) {
        (Ok(false), None) => return Ok(None),
        (Ok(false), Some(_)) => {
            return Err(InvalidArgument::new_err(
                "complete_from needs complete=True",
            ));
        }
        (Ok(true), _) => None,
        (Err(_), _) => since("complete", complete)?.time(),
    };
    let from = from
        .map(|value| since("complete_from", value))
        .transpose()?;
    let from = from.and_then(Since::time);
    Ok(Some(Demand { from, until }))
}

pub(crate) fn since(name: &str, value: &Bound<'_, PyAny>) -> PyResult<Since> {
    if value.is_instance_of::<PyDelta>() {
        Ok(arguments::duration(name, value)?.into())
    } else if value.is_instance_of::<PyDateTime>() {
        let seconds: f64 = value.call_method0("timestamp")?.extract()?;
        Ok(Start::Time(WallMs::new((seconds * 1000.0) as u64)).into())
    } else if value.eq("start")? {
        Ok(Start::Oldest.into())
    } else {
        Err(InvalidArgument::new_err(format!(
            "{name} is {value:?}; pass 'start', a datetime or a timedelta"
        )))
    }
}

#[derive(IntoPyObject)]
enum Item {
    Fact(Fact),
    Notice(Notice),
}

#[pyclass(frozen, weakref, module = "tidings._native")]
pub(crate) struct Reader(Arc<Shared>);

struct Shared {
    /// Absent once the reader is closed.
    reader: Owned<tidings_mio::Reader>,
    node: Owned<Node>,
    stations: Arc<[String]>,
    /// Whether `until_now` has more history to return.
    is_incomplete: AtomicBool,
}

impl Reader {
    /// Subscribes, and waits for a station's acceptance.
    pub(crate) fn start(
        node: &Owned<Node>,
        stations: Arc<[String]>,
        filter: &str,
        options: Options<'_>,
    ) -> PyResult<Step> {
        let is_incomplete = (options.until_now || options.until.is_some()).into();
        let read = options.apply(&node.for_step()?, filter)?;
        let step = Step::new(node, |node| async move {
            let (mut reader, file) = tidings_mio::Reader::subscribe(read)?;
            until(&node, reader.accepted(file)).await?;
            reader.set_timeout(Duration::ZERO);
            Ok(Self(Arc::new(Shared {
                reader: Owned::new(reader),
                node: Owned::new(node),
                stations,
                is_incomplete,
            })))
        });
        Ok(step?.awaiting(Awaited::Subscription))
    }

    /// The step that waits until `take` has an item or the end.
    fn take<T: for<'py> IntoPyObject<'py> + Send + 'static>(
        &self,
        take: fn(&mut tidings_mio::Reader, &[String]) -> Result<Option<T>, NodeError>,
    ) -> PyResult<Step> {
        let shared = Arc::clone(&self.0);
        let step = Step::new(&self.0.node, |node| async move {
            until(&node, || shared.attempt(take).transpose()).await
        });
        Ok(step?.watched(Lookout::Queue(Arc::<Shared>::downgrade(&self.0))))
    }

    fn with<T>(
        &self,
        call: impl FnOnce(&tidings_mio::Reader) -> Result<T, NodeError>,
    ) -> Result<T, Failure> {
        let text = "the reader is closed, so its position is that of the last commit; read again";
        let reader = self.0.reader.lock()?;
        Ok(call(reader.as_ref().ok_or_else(|| Closed::new_err(text))?)?)
    }
}

impl Shared {
    /// Returns `None` if the reader must wait, and `Some(None)` at its end.
    fn attempt<T>(
        &self,
        take: fn(&mut tidings_mio::Reader, &[String]) -> Result<Option<T>, NodeError>,
    ) -> Result<Option<Option<T>>, Failure> {
        let mut reader = self.reader.lock_for_step();
        match reader.as_mut().map(|reader| take(reader, &self.stations)) {
            Some(Err(NodeError::TimedOut)) => Ok(None),
            Some(Err(error)) => Err(node_error(error, &self.stations).into()),
            Some(Ok(item)) => {
                if item.is_none() {
                    self.is_incomplete.store(false, Ordering::Relaxed);
                }
                Ok(Some(item))
            }
            None if self.is_incomplete.load(Ordering::Relaxed) => {
                let text = "the reader was closed before the end of its history; read again";
                Err(Closed::new_err(text).into())
            }
            None => Ok(Some(None)),
        }
    }
}

/// The few notices that the client makes only when it is polled wait for Python's periodic poll.
impl Queue for Shared {
    fn is_idle(&self, waker: &Waker) -> bool {
        let Ok(node) = self.node.for_step() else {
            return false;
        };
        // This comes first, so that no turn can end unnoticed after the look at the queue.
        node.wake_after_turn(waker);
        let status = self
            .reader
            .lock_for_step()
            .as_ref()
            .and_then(tidings_mio::Reader::status);
        status.is_some_and(|status| status.queued == 0) && !node.is_closed()
    }
}

#[pymethods]
impl Reader {
    fn next_fact(&self) -> PyResult<Step> {
        self.take(|reader, _| Ok(reader.next_fact()?.map(Fact::from)))
    }

    fn next(&self) -> PyResult<Step> {
        self.take(|reader, stations| {
            loop {
                return Ok(match reader.next()? {
                    Some(tidings::Item::Fact(fact)) => Some(Item::Fact(fact.into())),
                    Some(tidings::Item::Notice(notice)) => {
                        Some(Item::Notice(Notice::new(&notice, stations)))
                    }
                    Some(_) => continue,
                    None => None,
                });
            }
        })
    }

    fn commit(&self) -> PyResult<()> {
        Ok(self.with(tidings_mio::Reader::commit)?)
    }

    fn position<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyBytes>> {
        Ok(PyBytes::new(py, &self.with(tidings_mio::Reader::position)?))
    }

    /// Saves the last commit, releases its file and unsubscribes.
    fn close(&self, py: Python<'_>) {
        let reader = self.0.reader.take();
        py.detach(|| drop(reader));
    }
}
