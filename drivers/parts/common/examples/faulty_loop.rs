//! A driver without a pump that makes one mistake on request. Do not start from this file.
//!
//! `scripts/conformance` checks that `tidings conformance` finds each mistake, and passes `none`.

mod print;

use std::error::Error;
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpStream};

use tidings::code::CloseReason;
use tidings::{
    Action, Answer, Binding, BytesMut, Client, ClientConfig, Duration, Entropy, LinkEvent, LinkId,
    Publish, Question, Ready, RealmId, Sources, Subscribe, Turn, Verification,
};
use tidings_common::{Clock, generate_key, generate_seeds};

const TOPIC: &str = "conformance/facts";
/// How often the driver looks at its timers.
const TICK: Duration = Duration::from_millis(50);

struct Driver {
    mistake: String,
    port: u16,
    clock: Clock,
    client: Client,
    link: Option<(LinkId, TcpStream, BytesMut)>,
}

fn main() -> Result<(), Box<dyn Error>> {
    let [_, port, mistake] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: faulty_loop PORT MISTAKE".into());
    };
    let (clock, (seed, mut entropy)) = (Clock::start(), generate_seeds()?);
    if mistake == "constant_entropy" {
        entropy = Entropy::from_os([7; 32]);
    }
    let config = ClientConfig::new(generate_key()?)
        .allow_local(true)
        .station(None)
        .verification(Verification::Asked);
    let mut client = Client::new(config.build()?, seed, entropy, clock.now());
    let realm = RealmId::of_name("conformance");
    client.subscribe(clock.now(), Subscribe::new(realm, TOPIC, Sources::Open))?;
    client.publish(clock.now(), Publish::new(realm, TOPIC, "hello")?)?;
    let mut driver = Driver {
        mistake: mistake.clone(),
        port: port.parse()?,
        clock,
        client,
        link: None,
    };
    loop {
        while driver.client.handle_timeout(clock.now()) == Turn::More {}
        while let Some(action) = driver.client.poll_action() {
            driver.act(action)?;
        }
        driver.read()?;
    }
}

impl Driver {
    fn act(&mut self, action: Action) -> Result<(), Box<dyn Error>> {
        let now = self.clock.now();
        match action {
            Action::Ask {
                ask,
                question: Question::Verify(job),
                ..
            } if self.mistake != "ignored_ask" => {
                self.client.answer(now, ask, Answer::Verified(job.run()))?;
            }
            Action::Close { reason, .. } if self.mistake != "ignored_close" => {
                self.hang_up(reason)?;
            }
            Action::Dial { station } => {
                match TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)) {
                    Ok(stream) => {
                        stream.set_read_timeout(Some(TICK))?;
                        let (dialled, binding) = (Some(station), Binding::Local);
                        let up = LinkEvent::Up { dialled, binding };
                        self.link =
                            Some((self.client.handle_link(now, up)?, stream, BytesMut::new()));
                    }
                    Err(_) if self.mistake == "no_dial_failed" => {}
                    Err(_) => self.client.handle_dial_failed(now, station, "io")?,
                }
            }
            Action::Ready(Ready::Link(_)) => self.write()?,
            Action::Ready(Ready::Subscription(id)) => {
                while let Some(item) = self.client.poll_item(id) {
                    print::item(item);
                }
            }
            other => print::report(other),
        }
        Ok(())
    }

    fn write(&mut self) -> Result<(), Box<dyn Error>> {
        let Some((link, stream, input)) = &mut self.link else {
            return Ok(());
        };
        let mut output = Vec::new();
        while let Some(transmit) = self.client.poll_transmit(*link, &mut output) {
            if self.mistake != "ignored_body" {
                output.extend_from_slice(transmit.body());
            }
        }
        if stream.write_all(&output).is_err() {
            return self.hang_up(CloseReason::Io);
        }
        let now = self.clock.now();
        if self.mistake != "no_written" {
            self.client.handle_written(now, *link, output.len());
        }
        // The write may have ended a pause.
        _ = self.client.handle_input(now, *link, input);
        Ok(())
    }

    fn read(&mut self) -> Result<(), Box<dyn Error>> {
        let Some((link, stream, input)) = &mut self.link else {
            std::thread::sleep(TICK);
            return Ok(());
        };
        let mut buffer = [0; 16_384];
        match stream.read(&mut buffer) {
            Ok(count @ 1..) => input.extend_from_slice(&buffer[..count]),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
            _ => return self.hang_up(CloseReason::Io),
        }
        _ = self.client.handle_input(self.clock.now(), *link, input);
        Ok(())
    }

    fn hang_up(&mut self, reason: CloseReason) -> Result<(), Box<dyn Error>> {
        if let Some((link, ..)) = self.link.take() {
            let down = LinkEvent::Down { link, reason };
            self.client.handle_link(self.clock.now(), down)?;
        }
        Ok(())
    }
}
