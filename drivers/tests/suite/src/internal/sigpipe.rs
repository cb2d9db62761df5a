//! A test case that the tokio and mio drivers (I/O layers) must pass: a write to a broken
//! connection raises no `SIGPIPE`, which would kill a program that has its default action.
//!
//! Rust's runtime ignores that signal, and only `unsafe` code can restore it. The case therefore
//! runs in a child process that blocks the signal. Linux then keeps it pending for the thread that
//! has raised it, and shows that in `/proc`.

use std::fs;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use socket2::{Domain, Socket, Type};
use tidings::Publish;

use crate::Driver;
use crate::kit::{Kit, TIMEOUT, host, id, key, open, realm, until};

const IN_CHILD: &str = "TIDINGS_SUITE_BLOCKS_SIGPIPE";
const PASSED: &str = "no write has raised SIGPIPE";
/// The bit of signal 13 in a mask.
const SIGPIPE: u128 = 1 << 12;

/// A node and its station lose their connection while both have more to write. The node returns.
pub fn a_broken_connection_raises_no_sigpipe<D: Driver>(driver: &D) {
    if std::env::var_os(IN_CHILD).is_none() {
        return run_in_child();
    }
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let writer = kit.node(2, &[&station]);
    let listener = Proxy::listen();
    let station_at = host(&driver.station_address(&station)).parse().unwrap();
    let scheme = if D::SECURE { "tls" } else { "tcp" };
    let address = format!("{scheme}://{}@{}", id(1), listener.local_addr().unwrap());
    let node = driver.start_node(key(3), &[address]).unwrap();
    let mut facts = driver.subscribe(&node, open("sigpipe/down")).unwrap();

    let mut proxy = Proxy::accept(&listener, station_at);
    proxy.relay_until(|| driver.carried(&mut facts, 1, Duration::ZERO));
    // These exceed the buffers of the sockets.
    let large = "x".repeat(100_000);
    for (from, topic) in [(&node, "sigpipe/up"), (&writer, "sigpipe/down")] {
        for _ in 0..4 {
            let request = Publish::new(realm(), topic, &large).unwrap();
            driver.send(from, request).unwrap();
        }
    }
    until("both sides write", || proxy.has_unread_facts());
    thread::sleep(Duration::from_millis(200));
    proxy.cut();

    let mut proxy = Proxy::accept(&listener, station_at);
    proxy.relay_until(|| driver.connected(&node, 1, Duration::ZERO));
    assert!(!is_sigpipe_pending(), "a write has raised SIGPIPE");

    let (reader, mut pipe) = io::pipe().unwrap();
    drop(reader);
    pipe.write_all(b"x").unwrap_err();
    assert!(is_sigpipe_pending(), "the case can see the signal");
    println!("{PASSED}");
}

/// Runs the current test again, whose name the test harness has given to this thread.
fn run_in_child() {
    let output = Command::new("env")
        .arg("--block-signal=PIPE")
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", "--nocapture", thread::current().name().unwrap()])
        .env(IN_CHILD, "1")
        .output()
        .unwrap();
    let [out, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert!(out.contains(PASSED), "{out}{errors}");
}

fn is_sigpipe_pending() -> bool {
    let threads = fs::read_dir("/proc/self/task").unwrap().flatten();
    // A thread may end meanwhile.
    let mut states = threads.filter_map(|it| fs::read_to_string(it.path().join("status")).ok());
    states.any(|state| {
        let mask = state.lines().find_map(|line| line.strip_prefix("SigPnd:"));
        u128::from_str_radix(mask.unwrap().trim(), 16).unwrap() & SIGPIPE != 0
    })
}

/// The connections to a node and to its station. Bytes pass only during `relay_until`.
struct Proxy([TcpStream; 2]);

impl Proxy {
    fn listen() -> TcpListener {
        let (socket, any_port) = (narrow_socket(), SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
        socket.bind(&any_port.into()).unwrap();
        socket.listen(1).unwrap();
        // This also limits `accept`.
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        socket.into()
    }

    fn accept(listener: &TcpListener, station: SocketAddr) -> Self {
        let (near, _) = listener.accept().expect("the node dials");
        let far = narrow_socket();
        far.connect(&station.into()).unwrap();
        let streams = [near, far.into()];
        for stream in &streams {
            let timeout = Some(Duration::from_millis(1));
            stream.set_read_timeout(timeout).unwrap();
        }
        Self(streams)
    }

    fn relay_until(&mut self, mut is_done: impl FnMut() -> bool) {
        let (start, mut buffer) = (Instant::now(), [0; 4096]);
        while !is_done() {
            assert!(start.elapsed() < TIMEOUT, "the node is served in time");
            for (from, to) in [(0, 1), (1, 0)] {
                let count = self.0[from].read(&mut buffer).unwrap_or(0);
                self.0[to].write_all(&buffer[..count]).unwrap();
            }
        }
    }

    /// Whether each side has sent more than a control frame.
    fn has_unread_facts(&self) -> bool {
        let unread = |stream: &TcpStream| stream.peek(&mut [0; 1000]).unwrap_or(0);
        self.0.iter().all(|stream| unread(stream) == 1000)
    }

    /// Ends each stream, and then resets it by dropping unread bytes. After the end of a stream,
    /// Linux reports a reset to the next write as a broken pipe.
    fn cut(self) {
        for stream in self.0 {
            stream.shutdown(Shutdown::Write).unwrap();
        }
    }
}

/// A socket whose peer can write little before it blocks. Linux derives the size of the peer's send
/// buffer from that of the segments.
fn narrow_socket() -> Socket {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_recv_buffer_size(8192).unwrap();
    socket.set_tcp_mss(1000).unwrap();
    socket
}
