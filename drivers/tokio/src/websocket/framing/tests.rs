use std::collections::VecDeque;

use proptest::collection::vec;
use proptest::prelude::*;
use tungstenite::WebSocket;

use super::*;

/// A socket that moves `room` bytes, and then blocks.
#[derive(Default)]
struct Narrow {
    input: VecDeque<u8>,
    output: Vec<u8>,
    room: usize,
}

impl Narrow {
    fn take_room(&mut self, wanted: usize) -> io::Result<usize> {
        let count = wanted.min(self.room);
        self.room -= count;
        (count > 0)
            .then_some(count)
            .ok_or_else(|| ErrorKind::WouldBlock.into())
    }
}

impl Socket for Narrow {
    fn try_read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.take_room(self.input.len().min(into.len()))?;
        self.input.read_exact(&mut into[..count]).map(|()| count)
    }

    fn try_write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let offered = slices
            .iter()
            .map(|slice| &slice[..])
            .collect::<Vec<_>>()
            .concat();
        let count = self.take_room(offered.len())?;
        self.output.extend_from_slice(&offered[..count]);
        Ok(count)
    }

    fn shut(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A socket on which a client has sent these messages.
fn after(messages: impl IntoIterator<Item = Message>) -> Narrow {
    let mut client = WebSocket::from_raw_socket(VecDeque::new(), Role::Client, None);
    for message in messages {
        client.send(message).unwrap();
    }
    let (input, output, room) = (client.into_inner(), Vec::new(), usize::MAX);
    Narrow {
        input,
        output,
        room,
    }
}

/// The messages that a client reads.
fn messages(output: Vec<u8>) -> Vec<Message> {
    let mut client = WebSocket::from_partially_read(io::empty(), output, Role::Client, None);
    std::iter::from_fn(|| client.read().ok()).collect()
}

/// Reads until the stream ends, which is `Ok`, or until an error.
fn read_all(framing: &mut Framing, socket: &mut Narrow, all: &mut Vec<u8>) -> io::Result<()> {
    let mut into = [0; 5000];
    loop {
        match framing.read(socket, &mut into)? {
            0 => return Ok(()),
            count => all.extend_from_slice(&into[..count]),
        }
    }
}

fn pattern(length: usize) -> Vec<u8> {
    (0..length).map(|at| (at % 251) as u8).collect()
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn both_streams_survive_short_reads_short_writes_and_pings(
        lengths in vec(prop_oneof![0..200_usize, 0..70_000_usize], 1..8),
        rooms in vec(prop_oneof![0..12_usize, 0..9_000_usize], 1..20),
    ) {
        let stream = pattern(lengths.iter().sum::<usize>() + 1);
        let mut rest = &stream[..];
        let mut socket = after(lengths.iter().chain(&[1]).flat_map(|length| {
            let part = rest.split_off(..*length).unwrap();
            [Message::Ping("ping".into()), Message::binary(part.to_vec())]
        }));
        let (mut framing, mut read, mut written) = (Framing::new(Vec::new(), None), Vec::new(), 0);
        for room in rooms.iter().chain(&[5000]).cycle() {
            socket.room = *room;
            let blocked = read_all(&mut framing, &mut socket, &mut read).unwrap_err();
            prop_assert_eq!(blocked.kind(), ErrorKind::WouldBlock);
            socket.room = *room;
            let offered: Vec<_> = stream[written..].chunks(16_000).map(IoSlice::new).collect();
            written += framing.write(&mut socket, &offered).unwrap_or(0);
            if written == stream.len() && socket.input.is_empty() {
                break;
            }
        }
        prop_assert!(read == stream);
        let mut echoed = Vec::new();
        for message in messages(socket.output) {
            prop_assert!(message.len() <= MAX_WEBSOCKET_WRITE);
            match message {
                Message::Binary(part) => echoed.extend_from_slice(&part),
                other => prop_assert_eq!(other, Message::Pong("ping".into())),
            }
        }
        prop_assert!(echoed == stream);
    }

    #[test]
    fn random_input_never_yields_more_than_it_holds(input in vec(any::<u8>(), 0..300)) {
        let (length, mut read) = (input.len(), Vec::new());
        read_all(&mut Framing::new(input, None), &mut after([]), &mut read).ok();
        prop_assert!(read.len() <= length);
    }
}

#[test]
fn a_text_a_close_and_an_overlong_message_end_the_stream() {
    let longest = pattern(MAX_MESSAGE);
    let overlong = Message::binary(pattern(MAX_MESSAGE + 1));
    for last in [Message::text("text"), Message::Close(None), overlong] {
        let mut socket = after([Message::binary(longest.clone()), last]);
        socket.input.extend(after([Message::binary("later")]).input);
        let mut read = Vec::new();
        read_all(&mut Framing::new(Vec::new(), None), &mut socket, &mut read).unwrap();
        assert!(read == longest);
    }
}

#[test]
fn a_ping_is_answered_and_a_close_frame_follows() {
    let (mut framing, mut socket) = (
        Framing::new(Vec::new(), None),
        after([Message::Ping("a".into())]),
    );
    read_all(&mut framing, &mut socket, &mut Vec::new()).unwrap_err();
    framing.close(&mut socket);
    assert_eq!(socket.output, [0x8a, 1, b'a', 0x88, 2, 0x03, 0xe8]);
}

#[test]
fn endless_pings_end_the_stream() {
    let mut socket = after((0..3000).map(|_| Message::Ping(pattern(125).into())));
    let mut framing = Framing::new(Vec::new(), None);
    read_all(&mut framing, &mut socket, &mut Vec::new()).unwrap();
    assert!(!socket.input.is_empty());
    assert!(socket.output.ends_with(&[0x88, 2, 0x03, 0xf0]));
}

#[test]
fn one_close_frame_has_the_code_of_rfc_6455_for_what_ended_the_stream() {
    let inputs: [(&[u8], u16); 10] = [
        (&[0x88, 0x80, 0, 0, 0, 0], 1000),
        (&[0x88, 0x82, 0, 0, 0, 0, 0x03, 0xe9], 1001),
        // No mask, a reserved bit, a reserved opcode, a stray continuation and a reserved code.
        (&[0x82, 0x01, 7], 1002),
        (&[0xc2, 0x80, 0, 0, 0, 0], 1002),
        (&[0x83, 0x80, 0, 0, 0, 0], 1002),
        (&[0x80, 0x80, 0, 0, 0, 0], 1002),
        (&[0x88, 0x82, 0, 0, 0, 0, 0x03, 0xed], 1002),
        (&[0x81, 0x81, 0, 0, 0, 0, b'a'], 1003),
        (&[0x81, 0x81, 0, 0, 0, 0, 0xff], 1007),
        (&[0x82, 0xff, 0, 0, 0, 0, 0, 2, 0, 1, 0, 0, 0, 0], 1009),
    ];
    for (input, code) in inputs {
        let (mut framing, mut socket) = (Framing::new(input.to_vec(), None), after([]));
        read_all(&mut framing, &mut socket, &mut Vec::new()).unwrap();
        framing.close(&mut socket);
        framing
            .write(&mut socket, &[IoSlice::new(b"late")])
            .unwrap_err();
        assert_eq!(socket.output, [[0x88, 2], code.to_be_bytes()].concat());
    }
}

#[test]
fn unread_pongs_stay_within_their_limit() {
    let (mut output, mut socket) = (Output::default(), Narrow::default());
    let accepted = (0..100).filter(|_| output.write_control(&mut socket, &[0; 127]).is_ok());
    assert_eq!(accepted.count(), MAX_PONGS.div_ceil(127));
}
