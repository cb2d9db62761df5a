//! The interface through which an application supplies the keys of encrypted topics, and says
//! whether a subscription accepts a publisher.
//!
//! The core asks for these with `Action::Ask`. The application's answer may block, so a driver
//! passes the question to `ResolverThread`, which calls the `Resolver` outside the driver's lock.
//! Each question is answered at most once. A dropped `Reply` or a panic answers that the result is
//! unknown. Beyond `MAX_QUEUED` questions, the oldest is dropped and times out in the core.

use std::collections::VecDeque;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tidings::SourceAnswer;
use tidings::code::UnopenedReason;
use tidings::{Answer, KeyPeriods, KeyQuestion, NodeId, Question, RealmId, Source, SourceQuestion};

use crate::simulation::Simulation;

/// The thread's name. Linux keeps 15 bytes.
const NAME: &str = "tidings-answers";
/// The most queued questions. One more evicts the oldest.
const MAX_QUEUED: usize = 1024;

/// Supplies group keys and decides which publishers a source admits.
///
/// The methods run one at a time on a dedicated thread and may block. To work concurrently, move
/// the [`Reply`] to another thread or task. The default methods report that the answer is unknown.
///
/// ```
/// use tidings::code::UnopenedReason;
/// use tidings::{KeyPeriods, KeyQuestion};
/// use tidings_common::{Resolver, Reply, StaticResolver};
///
/// /// Runs several lookups at once in a slow table, such as a remote one.
/// struct Slow(StaticResolver);
///
/// impl Resolver for Slow {
///     fn keys(&mut self, asked: KeyQuestion, reply: Reply<Result<KeyPeriods, UnopenedReason>>) {
///         let mut table = self.0.clone();
///         std::thread::spawn(move || table.keys(asked, reply));
///     }
/// }
/// ```
pub trait Resolver: Send {
    /// Fetches a group's keys. Reply within `keyring::PULL_PATIENCE`.
    fn keys(&mut self, question: KeyQuestion, reply: Reply<Result<KeyPeriods, UnopenedReason>>) {
        let _unanswered = (question, reply);
    }

    /// Looks up whether a source admits a publisher. Reply within
    /// `SourceLimits::lookup_timeout_ms`.
    fn source(
        &mut self,
        realm: RealmId,
        source: Source,
        publisher: NodeId,
        reply: Reply<SourceAnswer>,
    ) {
        let _unanswered = (realm, source, publisher, reply);
    }
}

/// The default resolver. It has no keys and admits no publisher that needs a lookup.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::exhaustive_structs, reason = "there is nothing in it")]
pub struct NoResolver;

impl Resolver for NoResolver {}

/// Sends one answer from any thread. Dropping it reports that the answer is unknown.
#[must_use = "dropping it reports that the answer is unknown"]
pub struct Reply<T>(Option<Box<dyn FnOnce(Option<T>) + Send>>);

impl<T> Reply<T> {
    /// Creates a reply that calls `back` once, with `None` if it is dropped.
    pub fn new(back: impl FnOnce(Option<T>) + Send + 'static) -> Self {
        Self(Some(Box::new(back)))
    }

    /// Sends the answer.
    pub fn answer(mut self, answer: T) {
        if let Some(back) = self.0.take() {
            back(Some(answer));
        }
    }
}

impl<T> Drop for Reply<T> {
    fn drop(&mut self) {
        if let Some(back) = self.0.take() {
            back(None);
        }
    }
}

impl<T> fmt::Debug for Reply<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Reply")
    }
}

/// Runs a resolver on a thread that exists only while questions are queued.
///
/// The newest question is answered first. Under overload, oldest-first order would miss every
/// deadline.
#[derive(Clone)]
pub struct ResolverThread {
    queue: Arc<Queue>,
    /// Runs a task in place of the thread.
    pub(crate) simulation: Option<Arc<dyn Simulation>>,
}

/// The resolver and its queued questions.
struct Queue {
    resolver: Mutex<Box<dyn Resolver>>,
    jobs: Mutex<Jobs>,
}

/// Asks one question.
type Job = Box<dyn FnOnce(&mut dyn Resolver) + Send>;

#[derive(Default)]
struct Jobs {
    waiting: VecDeque<Job>,
    /// Whether the thread is running.
    busy: bool,
}

impl ResolverThread {
    /// Wraps a resolver. The thread starts with the first question.
    pub fn new(resolver: impl Resolver + 'static) -> Self {
        let queue = Arc::new(Queue {
            resolver: Mutex::new(Box::new(resolver)),
            jobs: Mutex::default(),
        });
        Self {
            queue,
            simulation: None,
        }
    }

    /// Queues a question. `back` is called once from any thread, unless the question is evicted as
    /// the oldest of more than 1,024.
    ///
    /// A signature check calls `back` before returning, so the caller must hold no lock that `back`
    /// takes.
    pub fn ask(&self, question: Question, back: impl FnOnce(Answer) + Send + 'static) {
        let job: Job = match question {
            Question::KeyPeriods(question) => Box::new(|resolver| {
                let reply = Reply::new(|answer: Option<_>| {
                    let none = Err(UnopenedReason::NoDistributor);
                    back(Answer::KeyPeriods(answer.unwrap_or(none)));
                });
                resolver.keys(*question, reply);
            }),
            Question::Source(question) => Box::new(|resolver| {
                let SourceQuestion {
                    realm,
                    source,
                    publisher,
                    ..
                } = *question;
                let reply = Reply::new(|answer: Option<_>| {
                    back(Answer::Source(answer.unwrap_or(SourceAnswer::Unknown)));
                });
                resolver.source(realm, source, publisher, reply);
            }),
            // This driver has no verification threads.
            Question::Verify(job) => return back(Answer::Verified(job.run())),
            // The core lets an unknown kind of question time out.
            _ => return,
        };
        self.push(job);
    }

    fn push(&self, job: Job) {
        let mut jobs = lock(&self.queue.jobs);
        if jobs.waiting.len() >= MAX_QUEUED {
            jobs.waiting.pop_front();
        }
        jobs.waiting.push_back(job);
        if jobs.busy {
            return;
        }
        let queue = Arc::downgrade(&self.queue);
        if let Some(simulation) = &self.simulation {
            jobs.busy = true;
            simulation.spawn(Box::new(move || {
                work(&queue);
                None
            }));
        } else {
            let thread = std::thread::Builder::new().name(NAME.to_owned());
            // If spawning fails, the next question tries again.
            jobs.busy = thread.spawn(move || work(&queue)).is_ok();
        }
    }
}

/// Answers questions until the queue is empty or the node is gone.
fn work(queue: &Weak<Queue>) {
    while let Some(queue) = queue.upgrade() {
        let job = {
            let mut jobs = lock(&queue.jobs);
            let job = jobs.waiting.pop_back();
            jobs.busy = job.is_some();
            job
        };
        let Some(job) = job else { return };
        let mut resolver = lock(&queue.resolver);
        // A panic drops the reply, which reports an unknown answer.
        catch_unwind(AssertUnwindSafe(|| job(&mut **resolver))).ok();
    }
}

/// Ignores poisoning, because a resolver's panic leaves the queue intact.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Default for ResolverThread {
    fn default() -> Self {
        Self::new(NoResolver)
    }
}

impl fmt::Debug for ResolverThread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ResolverThread")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[test]
    fn a_reply_answers_once_from_any_thread_and_says_so_when_it_is_dropped() {
        let (told, said) = mpsc::channel();
        let reply = |told: &mpsc::Sender<Option<u8>>| {
            let told = told.clone();
            Reply::new(move |answer| told.send(answer).unwrap())
        };
        reply(&told).answer(7);
        drop(reply(&told));
        let later = reply(&told);
        std::thread::spawn(move || later.answer(8)).join().unwrap();
        drop(told);
        assert_eq!(said.iter().collect::<Vec<_>>(), [Some(7), None, Some(8)]);
    }

    /// Waits for a signal before each answer, and panics on `false`.
    struct Gated(mpsc::Receiver<bool>);

    impl Resolver for Gated {
        fn source(&mut self, _: RealmId, _: Source, _: NodeId, reply: Reply<SourceAnswer>) {
            assert!(self.0.recv().unwrap(), "told to");
            reply.answer(SourceAnswer::Unknown);
        }
    }

    /// The numbers of questions, and whether they were answered.
    type Said = mpsc::Receiver<(usize, bool)>;

    /// Asks `many` questions. The first is in progress before the others are queued.
    fn ask(many: usize) -> (ResolverThread, mpsc::Sender<bool>, Said) {
        let (tell, told) = mpsc::channel();
        let resolver_thread = ResolverThread::new(Gated(told));
        let (say, said) = mpsc::channel();
        for n in 0..many {
            let say = say.clone();
            resolver_thread.push(Box::new(move |resolver| {
                let reply = Reply::new(move |answer| say.send((n, answer.is_some())).unwrap());
                let (realm, publisher) = (RealmId::of_name("demo"), NodeId::new([1; 32]));
                resolver.source(realm, Source::Members, publisher, reply);
            }));
            while n == 0 && !lock(&resolver_thread.queue.jobs).waiting.is_empty() {
                std::thread::yield_now();
            }
        }
        (resolver_thread, tell, said)
    }

    #[test]
    fn the_newest_question_is_answered_first() {
        let (_answerer, tell, said) = ask(3);
        // The resolver is still working on the first question.
        assert!(said.try_recv().is_err());
        (0..3).for_each(|_| tell.send(true).unwrap());
        assert_eq!(
            said.iter().collect::<Vec<_>>(),
            [(0, true), (2, true), (1, true)]
        );
    }

    #[test]
    fn a_panic_answers_unknown_and_the_resolver_continues() {
        let (_answerer, tell, said) = ask(3);
        for word in [true, false, true] {
            tell.send(word).unwrap();
        }
        assert_eq!(
            said.iter().collect::<Vec<_>>(),
            [(0, true), (2, false), (1, true)]
        );
    }

    #[test]
    fn a_full_queue_evicts_the_oldest() {
        let many = MAX_QUEUED + 10;
        let (_answerer, tell, said) = ask(many);
        (0..many).for_each(|_| tell.send(true).unwrap());
        let said: Vec<(usize, bool)> = said.iter().collect();
        // The first was under way already.
        assert_eq!(said.len(), MAX_QUEUED + 1);
        assert_eq!(said[..2], [(0, true), (many - 1, true)]);
        assert!(said.iter().all(|(n, _)| *n == 0 || *n >= 10));
    }

    #[test]
    fn the_thread_stops_with_its_node() {
        let (resolver_thread, tell, said) = ask(3);
        drop(resolver_thread);
        // At most the question in progress is answered.
        (0..3).for_each(|_| tell.send(true).unwrap_or_default());
        assert!(said.iter().count() <= 1);
    }
}
