//! A running program, and the scripted station that it connects to.

use std::ffi::{OsStr, OsString};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};

use serde_json::{Value, json};
use tidings::RunId;
use tidings::crypto::{Profile, SecretKey, SignError, Signer};
use tidings::wire::{Frame, Position, ResumeOutcome, Role, SubscribePaced};
use tidings_common::would_block;

use crate::connection::Connection;
use crate::facts::{self, Facts};
use crate::program::Program;
use crate::subscription::{Pacing, Subscription};
use crate::system;
use crate::wait::{Checked, SetupError, Timeout, wait_for};

const TOPIC: &str = "conformance/facts";
/// The number of lines that a publisher gets on its standard input.
const LINES: u64 = 3;
/// A case fails on one of these notices unless it expects it. All other notices are allowed.
const LOSS_NOTICES: [&str; 5] = ["conflict", "ended", "gap", "lagged", "skipped"];

pub(crate) fn position(run: u8, offset: u64) -> Position {
    let run = RunId::new([run; 8]);
    Position { run, offset }
}

pub struct Rig {
    pub(crate) program: Program,
    command: (OsString, Vec<OsString>),
    address: SocketAddr,
    /// `None` while the station refuses connections.
    listener: Option<TcpListener>,
    key: SecretKey,
    pub(crate) facts: Facts,
    /// How long to wait for each expected line or frame.
    pub(crate) timeout: Timeout,
}

impl Rig {
    pub fn new(program: &OsStr, words: &[OsString], timeout: Timeout) -> Result<Self, SetupError> {
        let line = words.join(OsStr::new(" "));
        if !["{address}", "{port}"]
            .iter()
            .any(|name| line.to_string_lossy().contains(name))
        {
            return Err(SetupError::Usage(
                "the program would not find the scripted station. put {address} or {port} in its arguments".into(),
            ));
        }
        let start = || -> io::Result<_> {
            let listener = listen((Ipv4Addr::LOCALHOST, 0).into())?;
            let address = listener.local_addr()?;
            Ok((Program::start(program, words, address)?, address, listener))
        };
        let command = (program.to_owned(), words.to_vec());
        let (program, address, listener) = start().map_err(|error| {
            SetupError::Usage(format!(
                "cannot start {}: {error}. check its path",
                program.display()
            ))
        })?;
        Ok(Self {
            program,
            command,
            address,
            listener: Some(listener),
            key: system::key()?,
            facts: Facts::new(system::key()?, TOPIC.to_owned()),
            timeout,
        })
    }

    /// Accepts the first subscription and delivers fact 1.
    pub(crate) fn begin(&mut self) -> Checked<Subscription> {
        let connection = self.connect(0)?;
        self.begin_on(connection)
    }

    /// Like [`Self::begin`], on a given connection.
    pub(crate) fn begin_on(&mut self, connection: Connection) -> Checked<Subscription> {
        let mut link = Self::accept_on(connection, None)?;
        link.confirm(ResumeOutcome::None, position(1, 0));
        self.send(&mut link, [1])?;
        self.expect_facts(&mut link, [1])?;
        Ok(link)
    }

    /// Expects the subscriber back after fact 1, and replays what it has missed.
    pub(crate) fn expect_resumption(&mut self) -> Checked {
        let mut link = self.accept(Some(position(1, 1)))?;
        link.confirm(ResumeOutcome::Resumed { count: 2 }, position(1, 3));
        link.offset = 1;
        self.send(&mut link, 2..=4)?;
        self.expect_facts(&mut link, 2..=4)
    }

    /// Kills the program and starts it again.
    pub(crate) fn restart_program(&mut self) -> Checked {
        self.program.kill();
        // A new listener has no connections of the old process in its queue.
        self.refuse_connections();
        self.listen_again()?;
        self.program = Program::start(&self.command.0, &self.command.1, self.address)?;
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
        let (stream, role) = (self.next_stream()?, Role::Station);
        Connection::open(stream, None, &self.key, role, capabilities, self.timeout)
    }

    /// Like [`Self::connect`], but the proof in `hello` is over other bytes.
    pub(crate) fn connect_with_wrong_proof(&mut self) -> Checked<Connection> {
        let (stream, key) = (self.next_stream()?, WrongProof(&self.key));
        Connection::open(stream, None, &key, Role::Station, 0, self.timeout)
    }

    fn next_stream(&mut self) -> Checked<TcpStream> {
        let listener = self
            .listener
            .as_ref()
            .ok_or("the station is not listening")?;
        wait_for("a connection", self.timeout, || match listener.accept() {
            Err(error) if would_block(&error) => self.program.check_running().map(|()| None),
            accepted => Ok(Some(accepted?.0)),
        })
    }

    /// Gives a publisher that reads its standard input something to publish.
    pub(crate) fn offer_lines(&mut self) {
        (1..=LINES).for_each(|seq| self.program.offer_line(&facts::text(seq)));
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
        Self::accept_if(connection, resume, "a subscription", |_| true)
    }

    /// Like [`Self::accept_on`], for a request that also `fits`. `what` describes such a request.
    pub(crate) fn accept_if(
        mut connection: Connection,
        resume: Option<Position>,
        what: &str,
        fits: impl Fn(Option<&SubscribePaced<'_>>) -> bool,
    ) -> Checked<Subscription> {
        let wanted = (facts::realm(), TOPIC);
        let expected = format!("{what} to {TOPIC} with the position {resume:?}");
        let (id, pacing, asked) = connection.expect(&expected, |frame| {
            let (to, paced) = match &frame {
                Frame::Subscribe(to) => (to, None),
                Frame::SubscribePaced(to) => (&to.subscribe, Some(to)),
                _ => return None,
            };
            let is_wanted = (to.realm, to.filter) == wanted && fits(paced);
            is_wanted.then(|| (to.id, paced.map(Pacing::new), to.resume))
        })?;
        if asked != resume {
            return Err(format!("expected {expected}, but its `resume` is {asked:?}").into());
        }
        Ok(Subscription::new(connection, id, pacing))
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

    /// Waits for a line that has all the fields of `wanted`.
    pub(crate) fn expect(&mut self, link: &mut Subscription, wanted: &Value) -> Checked {
        self.expect_line(wanted, || link.poll())
    }

    /// Like [`Self::expect`]. Calls `idle` while there is no line.
    pub(crate) fn expect_line(
        &mut self,
        wanted: &Value,
        mut idle: impl FnMut() -> Checked,
    ) -> Checked {
        wait_for(&wanted.to_string(), self.timeout, || {
            let Some(line) = self.program.poll_line()? else {
                return idle().map(|()| None);
            };
            let mut fields = wanted.as_object().into_iter().flatten();
            match line["notice"].as_str() {
                _ if fields.all(|(key, value)| line[key] == *value) => Ok(Some(())),
                Some(notice) if !LOSS_NOTICES.contains(&notice) => Ok(None),
                _ => Err(format!("the program printed {:.400}", line.to_string()).into()),
            }
        })
    }
}

struct WrongProof<'a>(&'a SecretKey);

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

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let listener = TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}
