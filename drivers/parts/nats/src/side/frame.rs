//! Splits the bytes from a NATS server into frames. It finds a message's payload by the lengths in
//! the frame's first line, so the headers may hold any bytes.

use async_nats::{HeaderMap, Message, StatusCode};
use bytes::{Buf, Bytes, BytesMut};

use crate::fault::{Attempt, Fault};

/// The longest first line of a frame. A greeting lists the servers of a cluster.
const MAX_LINE: usize = 64 << 10;
/// No server takes a longer message.
const MAX_MESSAGE: usize = 64 << 20;
const CRLF: &[u8] = b"\r\n";

#[derive(Debug)]
pub(super) enum Frame {
    /// The JSON of a greeting, or of a later announcement.
    Info(Bytes),
    Message(Box<Message>),
    Ping,
    Pong,
    Ok,
}

/// Removes the first frame from `received`, if that is whole. An error of the server is a fault.
pub(super) fn take(received: &mut BytesMut) -> Attempt<Option<Frame>> {
    let mut pairs = received.windows(CRLF.len()).take(MAX_LINE);
    let Some(len) = pairs.position(|pair| pair == CRLF) else {
        return match received.len() > MAX_LINE {
            true => Err(malformed()),
            false => Ok(None),
        };
    };
    let line = String::from_utf8_lossy(&received[..len]).into_owned();
    let (verb, rest) = line.split_once(' ').unwrap_or((&line, ""));
    let frame = match verb {
        "MSG" | "HMSG" => return take_message(received, len + CRLF.len(), verb == "HMSG", rest),
        "INFO" => Frame::Info(Bytes::copy_from_slice(rest.as_bytes())),
        "PING" => Frame::Ping,
        "PONG" => Frame::Pong,
        "+OK" => Frame::Ok,
        "-ERR" => return Err(Fault::transient(format_args!("NATS reports {rest}"))),
        _ => return Err(malformed()),
    };
    received.advance(len + CRLF.len());
    Ok(Some(frame))
}

/// The `arguments` are `SUBJECT SID [REPLY] [HEADER_BYTES] BYTES`, and the body begins at `start`.
fn take_message(
    received: &mut BytesMut,
    start: usize,
    has_headers: bool,
    arguments: &str,
) -> Attempt<Option<Frame>> {
    let mut words = arguments.split_ascii_whitespace();
    let mut number = |limit| {
        let number = words.next_back().and_then(|word| word.parse().ok());
        number.filter(|n| *n <= limit).ok_or_else(malformed)
    };
    let len: usize = number(MAX_MESSAGE)?;
    let header_len = if has_headers { number(len)? } else { 0 };
    let (subject, reply) = (words.next().ok_or_else(malformed)?, words.nth(1));
    if received.len() < start + len + CRLF.len() {
        return Ok(None);
    }
    received.advance(start);
    let header = received.split_to(header_len);
    let payload = received.split_to(len - header_len).freeze();
    received.advance(CRLF.len());
    // A stored message has a reply subject. Any other header is the server's own.
    let status = reply.is_none().then(|| status(&header)).flatten();
    let (status, description) = status.unzip();
    Ok(Some(Frame::Message(Box::new(Message {
        length: subject.len() + reply.map_or(0, str::len) + len,
        subject: subject.into(),
        reply: reply.map(Into::into),
        payload,
        headers: has_headers.then(HeaderMap::new),
        status,
        description,
    }))))
}

fn status(header: &[u8]) -> Option<(StatusCode, String)> {
    let line = str::from_utf8(header).ok()?.lines().next()?;
    let rest = line.strip_prefix("NATS/1.0 ")?;
    let (code, description) = rest.split_once(' ').unwrap_or((rest, ""));
    Some((code.parse().ok()?, description.into()))
}

fn malformed() -> Fault {
    Fault::transient("NATS sent a malformed frame")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Feeds the bytes one at a time, and expects a message after the last one.
    fn message(bytes: &[u8]) -> Message {
        let (mut received, mut frame) = (BytesMut::new(), None);
        for byte in bytes {
            assert!(frame.is_none());
            received.extend_from_slice(&[*byte]);
            frame = take(&mut received).unwrap();
        }
        assert!(received.is_empty());
        match frame {
            Some(Frame::Message(message)) => *message,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn only_a_message_without_a_reply_subject_has_a_status() {
        let stored = message(b"HMSG a 1 ack 17 19\r\nNATS/1.0 408 \xff\r\n\rhi\r\n");
        assert_eq!((stored.status, &stored.payload[..]), (None, &b"hi"[..]));
        assert_eq!((stored.length, stored.headers.is_some()), (23, true));
        let end = message(b"HMSG a 1  21 21\r\nNATS/1.0 408 Late\r\n\r\n\r\n");
        assert_eq!(end.status, Some(StatusCode::TIMEOUT));
        assert_eq!(end.description.unwrap(), "Late");
        assert_eq!(message(b"MSG a 1 ack 2\r\n\r\n\r\n").headers, None);
    }

    #[test]
    fn impossible_lengths_are_refused_before_their_bytes_arrive() {
        let endless = "x".repeat(MAX_LINE + 1);
        for line in [
            "HMSG a 1 3 2\r\n",
            "MSG a 1 99999999999\r\n",
            "MSG 1\r\n",
            &endless,
        ] {
            assert!(take(&mut line.into()).is_err());
        }
    }
}
