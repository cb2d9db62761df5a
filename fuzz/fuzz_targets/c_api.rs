//! Calls the C interface in any order, against a station of the test bed. Checks that:
//!
//! - no call panics, whatever its ids, texts, lengths and times;
//! - no call writes beyond the capacity that it was given, and each error has a text;
//! - no fact arrives twice at one subscription.
//!
//! Input: calls of three bytes each, and after a call with a text, that text.

#![no_main]
#![allow(unsafe_code, reason = "this target stands in for a C program")]

use std::collections::BTreeSet;
use std::ffi::{CStr, CString};
use std::mem::MaybeUninit;
use std::ptr::null;

use libfuzzer_sys::fuzz_target;
use tidings::Duration;
use tidings::testbed::{Host, Socket, Testbed};
use tidings_c::*;

const MAX_CALLS: usize = 64;
const UNTOUCHED: u8 = 0xa5;

fuzz_target!(|data: &[u8]| {
    let (mut program, mut data) = (Program::new(), data);
    for _ in 0..MAX_CALLS {
        let &[call, a, b, ref rest @ ..] = data else {
            return;
        };
        let length = if call < 128 { 0 } else { usize::from(b) };
        let (text, rest) = rest.split_at(length.min(rest.len()));
        check(program.call(call, a, b, text));
        data = rest;
    }
});

/// Returns whether a call has succeeded.
fn check(status: TidingsStatus) -> bool {
    assert_ne!(status, TidingsStatus::Panicked);
    if (status as i32) < 0 {
        // SAFETY: the buffer has this capacity.
        let (_, text) = with_buffer(9, |at, room| unsafe { tidings_last_error(at.cast(), room) });
        assert!(!CStr::from_bytes_until_nul(&text).unwrap().is_empty());
    }
    status == TidingsStatus::Ok
}

fn output<T>(call: impl FnOnce(Option<&mut MaybeUninit<T>>) -> TidingsStatus) -> Option<T> {
    let mut value = MaybeUninit::uninit();
    // SAFETY: a call that succeeds has written its result.
    check(call(Some(&mut value))).then(|| unsafe { value.assume_init() })
}

fn with_buffer<T>(capacity: usize, call: impl FnOnce(*mut u8, usize) -> T) -> (T, Vec<u8>) {
    let mut buffer = vec![UNTOUCHED; capacity + 8];
    let result = call(buffer.as_mut_ptr(), capacity);
    assert_eq!(buffer.split_off(capacity), [UNTOUCHED; 8]);
    (result, buffer)
}

fn now_of(bed: &Testbed, host: Host) -> TidingsNow {
    TidingsNow {
        monotonic_us: bed.now(host).mono.as_micros(),
        unix_ms: bed.now(host).wall.as_millis(),
    }
}

struct Program {
    client: Box<TidingsClient>,
    bed: Testbed,
    host: Host,
    link: Option<(u64, Socket)>,
    /// Every id that a call has returned, of whatever kind.
    ids: Vec<u64>,
    position: Vec<u8>,
    /// The subscription, topic, epoch and number of each fact.
    facts: BTreeSet<(u64, Vec<std::ffi::c_char>, u64, u64)>,
}

impl Program {
    fn new() -> Self {
        let mut bed = Testbed::open();
        let host = bed.add_node();
        drop(bed.take_over(host));
        let config = TidingsConfig {
            secret_key: [1; 32],
            entropy: [2; 32],
            stations: &TidingsNodeId { bytes: [0; 32] },
            station_count: 1,
            last_epoch: 0,
            allow_local: true,
        };
        let now = now_of(&bed, host);
        // SAFETY: there is one station, and the caller owns the new client.
        let client = unsafe {
            let client =
                output(|out| tidings_client_new_resending(Some(&config), 60_000, now, out));
            Box::from_raw(client.unwrap())
        };
        Self {
            client,
            bed,
            host,
            link: None,
            ids: Vec::new(),
            position: Vec::new(),
            facts: BTreeSet::new(),
        }
    }

    fn call(&mut self, call: u8, a: u8, b: u8, bytes: &[u8]) -> TidingsStatus {
        let number = u64::MAX.unbounded_shr(b.into());
        let id = self.ids.get(usize::from(a % 8)).copied().unwrap_or(number);
        let mut now = now_of(&self.bed, self.host);
        match a {
            0xfe => now.monotonic_us = number,
            0xff => now.unix_ms = number,
            _ => {}
        }
        // The input replaces one of a call's texts.
        let text = CString::new(bytes).unwrap_or_default();
        let or = |index, usual: &'static CStr| match bytes.is_empty() || a / 8 % 4 != index {
            true => usual.as_ptr(),
            false => text.as_ptr(),
        };
        let (realm, topic, from) = (or(0, c"demo"), or(1, c"demo/a"), or(2, c"open"));
        let bytes_or = |usual| if a / 8 % 4 == 3 { bytes } else { usual };
        let (payload, position) = (bytes_or(&[7]), bytes_or(&self.position));
        let (client, mut new) = (Some(&mut *self.client), None);
        // SAFETY: each text ends with a NUL, and each length is that of its array.
        unsafe {
            match call % 16 {
                0 => {
                    new = output(|out| {
                        tidings_publish(
                            client,
                            now,
                            realm,
                            topic,
                            payload.as_ptr(),
                            payload.len(),
                            out,
                        )
                    })
                }
                1 => new = output(|out| tidings_subscribe_open(client, now, realm, topic, out)),
                2 => {
                    let (start, length) = (position.as_ptr(), position.len());
                    new = output(|out| {
                        tidings_read(client, now, realm, topic, from, number, start, length, out)
                    });
                }
                3 => {
                    let save = |at, room| output(|out| tidings_position(client, id, at, room, out));
                    if let (Some(length), saved) = with_buffer(4 * usize::from(b), save) {
                        self.position = saved[..length].to_vec();
                    }
                }
                4 => {
                    let poll =
                        |at, room| output(|out| tidings_poll_item(client, id, out, at, room));
                    let item = with_buffer(b.into(), poll).0;
                    if let Some(fact) = item.filter(|item| item.notice[0] == 0) {
                        assert!(
                            self.facts
                                .insert((id, fact.topic.to_vec(), fact.epoch, fact.seq))
                        );
                    }
                }
                5 => return tidings_unsubscribe(client, now, id),
                6 => return tidings_handle_input(client, now, id, bytes.as_ptr(), bytes.len()),
                7 => return tidings_handle_written(client, now, id, number as usize),
                8 => return tidings_link_down(client, now, id),
                9 => return tidings_dial_failed(client, now, number),
                10 => new = output(|out| tidings_link_up(client, now, number, None, out)),
                11 if b == 0 => return tidings_close(client, now),
                11 => {
                    // Only an invitation, so that no host name is resolved.
                    let target = CString::new([b"{", text.as_bytes()].concat()).unwrap();
                    let other = output(|out| {
                        tidings_client_open(target.as_ptr(), null(), number, now, out)
                    });
                    tidings_client_free(other.map(|other| Box::from_raw(other)));
                }
                12 => self.bed.run_for(Duration::from_millis(u64::from(b).pow(2))),
                _ => (0..6).for_each(|_| self.exchange(now)),
            }
        }
        self.ids.extend(new);
        TidingsStatus::Ok
    }

    /// One turn of a correct driver.
    fn exchange(&mut self, now: TidingsNow) {
        let client = &mut *self.client;
        check(tidings_handle_timeout(Some(client), now));
        while let Some(action) = output(|out| tidings_poll_action(Some(client), out)) {
            match action.kind {
                TidingsActionKind::Dial => {
                    let link =
                        output(|out| tidings_link_up(Some(client), now, action.id, None, out));
                    self.link = link.zip(self.bed.connect(self.host, 7400).ok());
                    self.ids.extend(link);
                }
                TidingsActionKind::Close => {
                    _ = check(tidings_link_down(Some(client), now, action.id))
                }
                _ => {}
            }
        }
        let Some((link, socket)) = self.link else {
            return;
        };
        // SAFETY: the buffer has this capacity.
        let peek = |at, room| {
            output(|out| unsafe { tidings_peek_output(Some(client), link, at, room, out) })
        };
        if let (Some(length), bytes) = with_buffer(1024, peek) {
            let written = self.bed.write_socket(socket, &bytes[..length]);
            assert!(check(tidings_handle_written(
                Some(client),
                now,
                link,
                written
            )));
        }
        self.bed.run_for(Duration::from_millis(1));
        check(match self.bed.read_socket(socket) {
            // SAFETY: the length is that of the bytes.
            Some(bytes) => unsafe {
                tidings_handle_input(Some(client), now, link, bytes.as_ptr(), bytes.len())
            },
            None => tidings_link_down(Some(client), now, link),
        });
    }
}
