//! The fixture of the conformance cases that test a client program. A `Rig` starts the program, and
//! plays the station (server) to which it connects.
//!
//! A case uses the rig to accept connections and subscriptions, to send publications, and to wait
//! for the JSON lines in which the program reports what it has received. A notice of loss that the
//! case does not expect fails it.

use std::ffi::{OsStr, OsString};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::ops::RangeInclusive;
use std::time::Duration;

use serde_json::{Value, json};
use tidings::RunId;
use tidings::crypto::{Profile, SignError, Signer};
use tidings::tls::{NodeKey, Tls};
use tidings::wire::capability::{BATCH, CREDIT, HISTORY};
use tidings::wire::{DEFAULT_MAX_FRAME, Frame, Position, ResumeOutcome, Role, SubscribePaced};
use tidings_common::would_block;

use crate::connection::{Connection, Offer};
use crate::facts::{self, Facts};
use crate::group::{self, Group};
use crate::noise::Seed;
use crate::program::Program;
use crate::rules::{Blame, broken};
use crate::subscription::{Pacing, Subscription};
use crate::system;
use crate::wait::{Checked, SetupError, Timeout, wait_for};

/// What a reader of history announces.
pub(crate) const FOR_HISTORY: u64 = BATCH | CREDIT | HISTORY;
/// How long a program may stay away from a station that has turned it down.
const BACKOFF: Duration = Duration::from_secs(30);
const TOPIC: &str = "conformance/facts";
/// The number of lines that a publisher gets on its standard input.
const LINES: u64 = 3;
/// A publication with this text shows that the program publishes those lines.
pub(crate) const LINE_START: &str = "offered ";
/// The alarms with which each case and each scene begins.
const LOSS_NOTICES: [&str; 5] = ["conflict", "ended", "gap", "lagged", "skipped"];

/// What the program under test does.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    #[default]
    Subscriber,
    History,
    Publisher,
}

pub(crate) fn position(run: u8, offset: u64) -> Position {
    let run = RunId::new([run; 8]);
    Position { run, offset }
}

pub struct Rig {
    pub(crate) program: Program,
    /// When the present run of the program began, in Unix ms.
    pub(crate) started_at: u64,
    command: (OsString, Vec<OsString>),
    address: SocketAddr,
    /// `None` while the station refuses connections.
    listener: Option<TcpListener>,
    /// A connection that [`Self::dials_within`] has accepted.
    waiting: Option<TcpStream>,
    pub(crate) key: NodeKey,
    pub(crate) kind: Kind,
    uses_tls: bool,
    /// The group whose key the program has asked for.
    pub(crate) group: Option<Group>,
    pub(crate) facts: Facts,
    pub(crate) seed: Seed,
    /// A case fails on one of these notices unless it expects it. All other notices are allowed.
    pub(crate) alarms: Vec<&'static str>,
    /// The number of lines that the program has been offered.
    lines: u64,
    /// Whether the next scene cannot use the present run of the program.
    pub(crate) needs_restart: bool,
    /// How long to wait for each expected line or frame.
    pub(crate) timeout: Timeout,
}

impl Rig {
    pub fn new(program: &OsStr, words: &[OsString], timeout: Timeout) -> Result<Self, SetupError> {
        Self::start(program, words, Kind::default(), Seed::default(), timeout)
    }

    pub fn start(
        program: &OsStr,
        words: &[OsString],
        kind: Kind,
        seed: Seed,
        timeout: Timeout,
    ) -> Result<Self, SetupError> {
        let line = words.join(OsStr::new(" "));
        let asks_for = |name: &&str| line.to_string_lossy().contains(name);
        if !["{address}", "{tls_address}", "{port}"]
            .iter()
            .any(asks_for)
        {
            return Err(SetupError::Usage(
                "the program would not find the scripted station. put {address} or {port} in its arguments".into(),
            ));
        }
        let (key, facts) = (system::key()?, Facts::new(system::key()?, TOPIC.to_owned()));
        let group = group::PLACEHOLDERS
            .iter()
            .any(asks_for)
            .then(|| Group::create(&facts));
        let group = group.transpose().map_err(|error| {
            SetupError::Usage(format!(
                "cannot write the group's keys: {error}. check the temporary folder"
            ))
        })?;
        let cannot_start = |error: io::Error| {
            SetupError::Usage(format!(
                "cannot start {}: {error}. check its path",
                program.display()
            ))
        };
        let listener = listen((Ipv4Addr::LOCALHOST, 0).into()).map_err(cannot_start)?;
        let address = listener.local_addr().map_err(cannot_start)?;

        let mut values = vec![
            ("{address}", format!("tcp://{address}")),
            (
                "{tls_address}",
                format!("tls://{}@{address}", key.node_id()),
            ),
            ("{host}", address.ip().to_string()),
            ("{port}", address.port().to_string()),
        ];
        values.extend(
            group::PLACEHOLDERS
                .into_iter()
                .zip(group.iter().flat_map(Group::values)),
        );
        let words = Vec::from_iter(words.iter().map(|word| fill_in(word, &values)));
        Ok(Self {
            started_at: system::now(),
            program: Program::start(program, &words).map_err(cannot_start)?,
            command: (program.to_owned(), words),
            address,
            listener: Some(listener),
            waiting: None,
            key: NodeKey::new(key),
            kind,
            uses_tls: asks_for(&"{tls_address}"),
            group,
            facts,
            seed,
            alarms: LOSS_NOTICES.to_vec(),
            lines: 0,
            needs_restart: false,
            timeout,
        })
    }

    pub(crate) fn uses_tls(&self) -> bool {
        self.uses_tls
    }

    /// The capabilities that the station announces on every link.
    pub(crate) fn capabilities(&self) -> u64 {
        match self.kind {
            Kind::History => FOR_HISTORY,
            Kind::Subscriber | Kind::Publisher => 0,
        }
    }

    /// Plays a part of a case at a new run of the program. That is quicker than a new link, because
    /// a program waits longer after each link that has failed.
    pub(crate) fn scene(&mut self, name: &str, play: impl FnOnce(&mut Self) -> Checked) -> Checked {
        if std::mem::replace(&mut self.needs_restart, true) {
            self.facts = Facts::new(system::key()?, TOPIC.to_owned());
            self.alarms = LOSS_NOTICES.to_vec();
            self.restart_program()?;
        }
        play(self).context(format_args!("with {name}:"))
    }

    /// Accepts the first subscription and delivers fact 1.
    pub(crate) fn begin(&mut self) -> Checked<Subscription> {
        let connection = self.connect(0)?;
        self.begin_on(connection)
    }

    /// Like [`Self::begin`], on a given connection.
    pub(crate) fn begin_on(&mut self, connection: Connection) -> Checked<Subscription> {
        let mut link = self.subscribe_on(connection, 0)?;
        self.deliver(&mut link, 1).under("delivery")?;
        Ok(link)
    }

    /// Accepts the first subscription. A reader of history catches up, unless it is `behind_ms`.
    pub(crate) fn subscribe(&mut self, behind_ms: u64) -> Checked<Subscription> {
        let connection = self.connect(0)?;
        let mut link = self.subscribe_on(connection, behind_ms)?;
        // A subscriber may take the events that come with the acceptance for a replay, whose first
        // fact it need not hold.
        link.queue_progress();
        link.connection.settle().under("pong")?;
        Ok(link)
    }

    fn subscribe_on(&mut self, connection: Connection, behind_ms: u64) -> Checked<Subscription> {
        let mut link = Self::accept_on(connection, None).under("delivery")?;
        link.confirm(ResumeOutcome::None, position(1, 0));
        link.behind_ms = behind_ms;
        if self.kind == Kind::History && behind_ms == 0 {
            self.expect(&mut link, &json!({ "notice": "caught_up" }))
                .under("caught_up")?;
        }
        Ok(link)
    }

    /// Expects the subscriber back after fact 1, and replays what it has missed.
    pub(crate) fn resume(&mut self) -> Checked<Subscription> {
        let mut link = self.accept(Some(position(1, 1)))?;
        link.confirm(ResumeOutcome::Resumed { count: 2 }, position(1, 3));
        link.offset = 1;
        self.send(&mut link, 2..=4)?;
        self.expect_facts(&mut link, 2..=4)?;
        Ok(link)
    }

    /// Like [`Self::resume`], as the last step of a case.
    pub(crate) fn expect_resumption(&mut self) -> Checked {
        self.resume().map(drop)
    }

    pub(crate) fn allow_backoff(&mut self) {
        self.timeout = self.timeout.saturating_add(BACKOFF);
    }

    /// Kills the program and starts it again.
    pub(crate) fn restart_program(&mut self) -> Checked {
        self.program.kill();
        // The listener stays, because another case could take its port. Its queue may hold
        // connections of the old process.
        while self.poll_stream()?.is_some() {}
        self.started_at = system::now();
        self.program = Program::start(&self.command.0, &self.command.1)?;
        Ok(())
    }

    pub(crate) fn refuse_connections(&mut self) {
        self.listener = None;
    }

    pub(crate) fn listen_again(&mut self) -> Checked {
        let bind = || Ok(listen(self.address).ok());
        self.listener = Some(wait_for(
            "the station's port to be free",
            self.timeout,
            bind,
        )?);
        Ok(())
    }

    /// Waits for a connection and completes its handshake.
    pub(crate) fn connect(&mut self, capabilities: u64) -> Checked<Connection> {
        self.connect_with(capabilities | self.capabilities(), DEFAULT_MAX_FRAME)
    }

    /// Like [`Self::connect`]. The station announces no further capability.
    pub(crate) fn connect_with(
        &mut self,
        capabilities: u64,
        max_frame: u32,
    ) -> Checked<Connection> {
        let offer = Offer {
            role: Role::Station,
            capabilities,
            max_frame,
            noise: self.seed.next_noise(),
        };
        let key = self.key.clone();
        self.next_connection(&key)?.open(&key, offer)
    }

    /// Like [`Self::connect`], but the proof in `hello` is over other bytes.
    pub(crate) fn connect_with_wrong_proof(&mut self) -> Checked<Connection> {
        let offer = Offer {
            role: Role::Station,
            capabilities: self.capabilities(),
            max_frame: DEFAULT_MAX_FRAME,
            noise: None,
        };
        let key = self.key.clone();
        self.next_connection(&key)?.open(&WrongProof(&key), offer)
    }

    /// Waits for a connection and its `opener`.
    pub(crate) fn await_opener(&mut self) -> Checked<Connection> {
        self.offer_lines();
        let mut connection = self.next_connection(&self.key.clone())?;
        connection.expect_opener()?;
        Ok(connection)
    }

    /// Waits for a connection. If the program uses TLS, the station will show this key.
    pub(crate) fn next_connection(&mut self, key: &NodeKey) -> Checked<Connection> {
        let stream = self.next_stream(self.timeout)?;
        let session = match self.uses_tls {
            true => Some(Tls::new(key)?.accept()?),
            false => None,
        };
        Connection::new(stream, session, self.timeout)
    }

    pub(crate) fn dials_within(&mut self, time: Duration) -> bool {
        self.waiting = self.next_stream(self.timeout.with_limit(time)).ok();
        self.waiting.is_some()
    }

    fn next_stream(&mut self, timeout: Timeout) -> Checked<TcpStream> {
        wait_for("a connection", timeout, || match self.poll_stream()? {
            None => self.program.check_running().map(|()| None),
            stream => Ok(stream),
        })
    }

    fn poll_stream(&mut self) -> Checked<Option<TcpStream>> {
        if self.waiting.is_some() {
            return Ok(self.waiting.take());
        }
        match self
            .listener
            .as_ref()
            .ok_or("the station is not listening")?
            .accept()
        {
            Err(error) if would_block(&error) => Ok(None),
            accepted => Ok(Some(accepted?.0)),
        }
    }

    /// Gives a publisher that reads its standard input something to publish.
    pub(crate) fn offer_lines(&mut self) {
        for _ in 0..LINES {
            self.lines += 1;
            self.program.offer_line(&self.last_line());
        }
    }

    /// The last line of [`Self::offer_lines`].
    pub(crate) fn last_line(&self) -> String {
        format!("{LINE_START}{}", self.lines)
    }

    /// Waits for a connection and its request to subscribe from `resume`.
    pub(crate) fn accept(&mut self, resume: Option<Position>) -> Checked<Subscription> {
        Self::accept_on(self.connect(0)?, resume)
    }

    /// Like [`Self::accept`], on a given connection.
    pub(crate) fn accept_on(
        connection: Connection,
        resume: Option<Position>,
    ) -> Checked<Subscription> {
        Self::accept_after(connection, resume, None)
    }

    /// Like [`Self::accept_on`], for a request that also `fits`. `what` describes such a request.
    pub(crate) fn accept_if(
        connection: Connection,
        resume: Option<Position>,
        what: &str,
        fits: impl Fn(Option<&SubscribePaced<'_>>) -> bool,
    ) -> Checked<Subscription> {
        Self::accept_request(connection, resume, None, what, fits)
    }

    /// Like [`Self::accept_on`], after a link that may have had a replay up to `replay_end`.
    pub(crate) fn accept_after(
        connection: Connection,
        resume: Option<Position>,
        replay_end: Option<Position>,
    ) -> Checked<Subscription> {
        Self::accept_request(connection, resume, replay_end, "a subscription", |_| true)
    }

    fn accept_request(
        mut connection: Connection,
        resume: Option<Position>,
        replay_end: Option<Position>,
        what: &str,
        fits: impl Fn(Option<&SubscribePaced<'_>>) -> bool,
    ) -> Checked<Subscription> {
        let wanted = (facts::realm(), TOPIC);
        let expected = format!("{what} to {TOPIC} with the position {resume:?}");
        let (id, is_worker, pacing, asked) = connection.expect(&expected, |frame| {
            let (to, paced) = match &frame {
                Frame::Subscribe(to) => (to, None),
                Frame::SubscribePaced(to) => (&to.subscribe, Some(to)),
                _ => return None,
            };
            let is_wanted = (to.realm, to.filter) == wanted && fits(paced);
            is_wanted.then(|| (to.id, to.worker, paced.map(Pacing::new), to.resume))
        })?;
        if asked != resume {
            // The program has reached the end of the replay too early, or not at all.
            let miscounts = replay_end.is_some() && [asked, resume].contains(&replay_end);
            return broken(
                if miscounts { "replay" } else { "position" },
                format!("expected {expected}, but its `resume` is {asked:?}"),
            );
        }
        let mut link = Subscription::new(connection, id, pacing);
        link.is_worker = is_worker;
        Ok(link)
    }

    pub(crate) fn send(
        &self,
        link: &mut Subscription,
        numbers: impl IntoIterator<Item = u64>,
    ) -> Checked {
        for seq in numbers {
            link.queue_event(&self.facts.genuine(seq)?);
        }
        Ok(())
    }

    pub(crate) fn expect_facts(
        &mut self,
        link: &mut Subscription,
        numbers: impl IntoIterator<Item = u64>,
    ) -> Checked {
        let fact = |seq| json!({ "seq": seq, "late": false, "payload": facts::text(seq) });
        numbers
            .into_iter()
            .try_for_each(|seq| self.expect(link, &fact(seq)))
    }

    /// Sends one fact and waits for it, which also shows that the program has printed nothing else.
    pub(crate) fn deliver(&mut self, link: &mut Subscription, seq: u64) -> Checked {
        self.send(link, [seq])?;
        self.expect_facts(link, [seq])
    }

    pub(crate) fn expect_skipped(
        &mut self,
        link: &mut Subscription,
        numbers: RangeInclusive<u64>,
    ) -> Checked {
        let (first, last) = numbers.into_inner();
        self.expect(
            link,
            &json!({ "notice": "skipped", "first": first, "last": last }),
        )
    }

    /// Waits for a line that has all the fields of `wanted`.
    pub(crate) fn expect(&mut self, link: &mut Subscription, wanted: &Value) -> Checked {
        self.expect_line(wanted, || link.poll())
    }

    /// Like [`Self::expect`]. Calls `idle` while there is no line.
    pub(crate) fn expect_line(&mut self, wanted: &Value, idle: impl FnMut() -> Checked) -> Checked {
        self.expect_one_of(std::slice::from_ref(wanted), idle)
            .map(drop)
    }

    /// Like [`Self::expect_line`], for any of several lines. Returns its index.
    pub(crate) fn expect_one_of(
        &mut self,
        wanted: &[Value],
        mut idle: impl FnMut() -> Checked,
    ) -> Checked<usize> {
        let expected = Vec::from_iter(wanted.iter().map(Value::to_string)).join(" or ");
        wait_for(&expected, self.timeout, || {
            let Some(line) = self.program.poll_line()? else {
                return idle().map(|()| None);
            };
            let index = wanted.iter().position(|wanted| {
                let mut fields = wanted.as_object().into_iter().flatten();
                // A notice may have a `seq` too, and must not pass for that fact.
                notice_of(&line) == notice_of(wanted)
                    && fields.all(|(key, value)| line[key] == *value)
            });
            match notice_of(&line) {
                _ if index.is_some() => Ok(index),
                Some(notice) if !self.alarms.contains(&notice) => Ok(None),
                _ => Err(format!("the program printed {:.400}", line.to_string()).into()),
            }
        })
    }
}

struct WrongProof<'a>(&'a NodeKey);

impl Signer for WrongProof<'_> {
    fn profile(&self) -> Profile {
        self.0.profile()
    }

    fn public_key(&self) -> [u8; 32] {
        self.0.public_key()
    }

    fn sign(&self, parts: &[&[u8]]) -> Result<[u8; 64], SignError> {
        self.0.sign(&[parts, &[b"x"]].concat())
    }
}

fn notice_of(line: &Value) -> Option<&str> {
    line["notice"].as_str().filter(|name| !name.is_empty())
}

fn fill_in(word: &OsStr, values: &[(&str, String)]) -> OsString {
    let Some(text) = word.to_str() else {
        return word.to_owned();
    };
    let replace = |text: String, (name, value): &(&str, String)| text.replace(name, value);
    values.iter().fold(text.to_owned(), replace).into()
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let listener = TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}
