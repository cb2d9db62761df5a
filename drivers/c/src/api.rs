//! The functions that a C program calls to run a client. Each checks its arguments and calls the
//! *endpoint* in `state.rs`, a client that leaves all I/O to that program.
//!
//! C sees `Option<&mut T>` as a pointer that may be NULL.

use std::ffi::c_char;
use std::mem::MaybeUninit;

use tidings::{Binding, Instant, Misuse, NodeId, Publish, Sources, StationRef, Subscribe};
use tidings_common::files::NodeConfig;

use crate::boundary::{LAST_ERROR, array, call, call_into, guard, realm_id, room, text};
use crate::failure::{Failure, NULL, TOO_SMALL};
use crate::state::State;
use crate::{
    TidingsAction, TidingsAddress, TidingsBinding, TidingsClient, TidingsConfig, TidingsItem,
    TidingsNodeId, TidingsNow, TidingsStatus, setup, stream,
};

/// Creates a client that resends for five minutes. Its first actions dial the stations.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_client_new(
    config: Option<&TidingsConfig>,
    now: TidingsNow,
    client: Option<&mut MaybeUninit<*mut TidingsClient>>,
) -> TidingsStatus {
    let resend_for_ms = NodeConfig::RESEND_FOR.as_millis() as u64;
    // SAFETY: both functions require the same of their caller.
    unsafe { tidings_client_new_resending(config, resend_for_ms, now, client) }
}

/// Creates a client that resends each publication for up to `resend_for_ms`, until a station
/// accepts it or refuses it for good. 0 turns resending off, and `tidings_publish` then needs a
/// link.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_client_new_resending(
    config: Option<&TidingsConfig>,
    resend_for_ms: u64,
    now: TidingsNow,
    client: Option<&mut MaybeUninit<*mut TidingsClient>>,
) -> TidingsStatus {
    guard(|| {
        let (config, client) = config.zip(client).ok_or(NULL)?;
        // SAFETY: the header requires valid pointers.
        let stations = unsafe { array(config.stations, config.station_count)? };
        let endpoint = setup::from_config(config, stations, resend_for_ms, now.into())?;
        client.write(Box::into_raw(TidingsClient::new(State::new(
            endpoint,
            now.into(),
        ))));
        Ok(())
    })
}

/// Creates a client from the output of `tidings invite --json`, or from one station's address. It
/// joins the invitation's sealed group, and runs TLS itself.
///
/// `secret_key` has 32 bytes. With NULL, the client uses the invitation's key, or a fresh one for
/// an address. `last_epoch` is as in `TidingsConfig`. This call reads the system's date and random
/// bytes, and resolves the name in a `tcp://` address.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_client_open(
    target: *const c_char,
    secret_key: *const u8,
    last_epoch: u64,
    now: TidingsNow,
    client: Option<&mut MaybeUninit<*mut TidingsClient>>,
) -> TidingsStatus {
    guard(|| {
        let client = client.ok_or(NULL)?;
        // SAFETY: the header requires valid pointers.
        let (target, key) = unsafe { (text(target)?, secret_key.cast::<[u8; 32]>().as_ref()) };
        let endpoint = setup::from_target(target, key, last_epoch, now.into())?;
        client.write(Box::into_raw(TidingsClient::new(State::new(
            endpoint,
            now.into(),
        ))));
        Ok(())
    })
}

/// Gets the address of a station that a client from `tidings_client_open` dials.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_station_address(
    client: Option<&mut TidingsClient>,
    station: u64,
    address: Option<&mut MaybeUninit<TidingsAddress>>,
) -> TidingsStatus {
    call_into(client, address, |state| {
        let place = state.endpoint.address(station_ref(station)?);
        let address = place.and_then(|place| TidingsAddress::new(&place.host, place.port));
        address.ok_or_else(|| Failure::refused("the client has no usable address for this station"))
    })
}

/// Lets a client from `tidings_client_open` publish in the clear on the topics that `filter`
/// matches. A member refuses the topics that lie outside its group, in any realm, unless this call
/// or its invitation allows them. Each call adds a filter.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_allow_unsealed(
    client: Option<&mut TidingsClient>,
    filter: *const c_char,
) -> TidingsStatus {
    call(client, |state| {
        // SAFETY: the header requires valid pointers.
        let filter = unsafe { text(filter)? };
        let allowed = state.endpoint.client_mut().allow_unsealed(filter);
        allowed.map_err(Failure::refused)
    })
}

/// Frees a client and wipes its key. The pointer is invalid afterwards. NULL is ignored.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_client_free(client: Option<Box<TidingsClient>>) {
    guard(|| {
        drop(client);
        Ok(())
    });
}

/// Copies the description of this thread's last error, cut to fit and followed by a NUL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_last_error(buffer: *mut c_char, capacity: usize) -> TidingsStatus {
    guard(|| {
        // SAFETY: the header requires valid pointers.
        let buffer = unsafe { room(buffer.cast(), capacity)? };
        let mut error = LAST_ERROR
            .try_with(|last| last.borrow().to_string())
            .unwrap_or_default();
        error.truncate(error.floor_char_boundary(capacity.checked_sub(1).ok_or(TOO_SMALL)?));
        error.push('\0');
        buffer[..error.len()].write_copy_of_slice(error.as_bytes());
        Ok(())
    })
}

/// Gets the node's id.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_client_id(
    client: Option<&mut TidingsClient>,
    id: Option<&mut MaybeUninit<TidingsNodeId>>,
) -> TidingsStatus {
    call_into(client, id, |state| Ok(state.endpoint.client().id().into()))
}

/// Ends all subscriptions and links. Keep the loop running until the links are down.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_close(
    client: Option<&mut TidingsClient>,
    now: TidingsNow,
) -> TidingsStatus {
    call(client, |state| {
        state.at(now).close();
        Ok(())
    })
}

/// Gets the next action. Call this on every turn until it returns `TIDINGS_STATUS_EMPTY`.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_poll_action(
    client: Option<&mut TidingsClient>,
    action: Option<&mut MaybeUninit<TidingsAction>>,
) -> TidingsStatus {
    call_into(client, action, State::poll_action)
}

/// Gets the monotonic time at which `tidings_handle_timeout` is due, or `UINT64_MAX` for never.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_poll_timeout(
    client: Option<&mut TidingsClient>,
    deadline_us: Option<&mut MaybeUninit<u64>>,
) -> TidingsStatus {
    call_into(client, deadline_us, |state| {
        Ok(state.poll_timeout().map_or(u64::MAX, Instant::as_micros))
    })
}

/// Handles all due deadlines. It may be called at any time.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_handle_timeout(
    client: Option<&mut TidingsClient>,
    now: TidingsNow,
) -> TidingsStatus {
    call(client, |state| {
        state.at(now).handle_timeout();
        Ok(())
    })
}

/// Reports a successful dial. `binding` is NULL unless the caller runs TLS.
///
/// For a `tls://` station of `tidings_client_open`, the library then runs TLS, and the link's input
/// and output are its records. Any other link is then plain, which needs `allow_local` or a
/// `tcp://` address.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_link_up(
    client: Option<&mut TidingsClient>,
    now: TidingsNow,
    station: u64,
    binding: Option<&TidingsBinding>,
    link: Option<&mut MaybeUninit<u64>>,
) -> TidingsStatus {
    let binding = binding.map(|tls| Binding::Proved {
        exporter: tls.exporter,
        peer: NodeId::new(tls.peer.bytes),
    });
    call_into(client, link, |state| {
        state.at(now).link_up(station_ref(station)?, binding)
    })
}

/// Reports a failed dial. The client dials again later.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_dial_failed(
    client: Option<&mut TidingsClient>,
    now: TidingsNow,
    station: u64,
) -> TidingsStatus {
    call(client, |state| {
        state.at(now).dial_failed(station_ref(station)?)
    })
}

/// Reports that a link's transport has ended. The id is stale afterwards.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_link_down(
    client: Option<&mut TidingsClient>,
    now: TidingsNow,
    link: u64,
) -> TidingsStatus {
    call(client, |state| state.at(now).link_down(link))
}

/// Gets whether the link accepts input. If it does not, stop reading and keep writing.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_may_read(
    client: Option<&mut TidingsClient>,
    link: u64,
    may_read: Option<&mut MaybeUninit<bool>>,
) -> TidingsStatus {
    call_into(client, may_read, |state| state.may_read(link))
}

/// Takes all received bytes, or none with `TIDINGS_STATUS_WOULD_BLOCK`. Invalid bytes cause a
/// `TIDINGS_ACTION_KIND_CLOSE`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_handle_input(
    client: Option<&mut TidingsClient>,
    now: TidingsNow,
    link: u64,
    bytes: *const u8,
    len: usize,
) -> TidingsStatus {
    call(client, |state| {
        // SAFETY: the header requires valid pointers.
        state
            .at(now)
            .handle_input(link, unsafe { array(bytes, len)? })
    })
}

/// Copies the start of a link's output, or returns `TIDINGS_STATUS_EMPTY`. The bytes stay queued
/// until `tidings_handle_written`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_peek_output(
    client: Option<&mut TidingsClient>,
    link: u64,
    buffer: *mut u8,
    capacity: usize,
    len: Option<&mut MaybeUninit<usize>>,
) -> TidingsStatus {
    call_into(client, len, |state| {
        // SAFETY: the header requires valid pointers.
        state.peek_output(link, unsafe { room(buffer, capacity)? })
    })
}

/// Reports that the transport accepted the first `len` bytes of the peeked output.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_handle_written(
    client: Option<&mut TidingsClient>,
    now: TidingsNow,
    link: u64,
    len: usize,
) -> TidingsStatus {
    call(client, |state| state.at(now).handle_written(link, len))
}

/// Publishes one value of canonical CBOR. A `TIDINGS_ACTION_KIND_SETTLED` reports the outcome.
///
/// The client seals a topic of its group, and returns `TIDINGS_STATUS_WOULD_BLOCK` until it has the
/// group's keys.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_publish(
    client: Option<&mut TidingsClient>,
    now: TidingsNow,
    realm: *const c_char,
    topic: *const c_char,
    payload: *const u8,
    len: usize,
    ticket: Option<&mut MaybeUninit<u64>>,
) -> TidingsStatus {
    call_into(client, ticket, |state| {
        // SAFETY: the header requires valid pointers.
        let (realm, topic, payload) = unsafe { (text(realm)?, text(topic)?, array(payload, len)?) };
        state
            .at(now)
            .publish(Publish::raw(realm_id(realm)?, topic, payload.to_vec()))
    })
}

/// Gets the greatest epoch in use. If a publication has raised it, store it before writing output.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_last_epoch(
    client: Option<&mut TidingsClient>,
    epoch: Option<&mut MaybeUninit<u64>>,
) -> TidingsStatus {
    call_into(client, epoch, |state| {
        Ok(state.endpoint.client().last_epoch())
    })
}

/// Subscribes to the publications of the listed publishers. An empty list is refused. It reads as
/// `tidings_read` does with `TIDINGS_SINCE_NOW`, but keeps no position.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_subscribe(
    client: Option<&mut TidingsClient>,
    now: TidingsNow,
    realm: *const c_char,
    filter: *const c_char,
    publishers: *const TidingsNodeId,
    count: usize,
    subscription: Option<&mut MaybeUninit<u64>>,
) -> TidingsStatus {
    call_into(client, subscription, |state| {
        // SAFETY: the header requires valid pointers.
        let (realm, filter, ids) =
            unsafe { (text(realm)?, text(filter)?, array(publishers, count)?) };
        let sources = Sources::Nodes(ids.iter().map(|id| NodeId::new(id.bytes)).collect());
        state
            .at(now)
            .subscribe(Subscribe::new(realm_id(realm)?, filter, sources))
    })
}

/// Subscribes to the publications of every publisher.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_subscribe_open(
    client: Option<&mut TidingsClient>,
    now: TidingsNow,
    realm: *const c_char,
    filter: *const c_char,
    subscription: Option<&mut MaybeUninit<u64>>,
) -> TidingsStatus {
    call_into(client, subscription, |state| {
        // SAFETY: the header requires valid pointers.
        let (realm, filter) = unsafe { (text(realm)?, text(filter)?) };
        state
            .at(now)
            .subscribe(Subscribe::new(realm_id(realm)?, filter, Sources::Open))
    })
}

/// Subscribes as `tidings sub` does: it opens sealed facts, leaves a backlog at the stations, and
/// keeps a position.
///
/// `from` is `invited`, `members`, `name:NAME`, `org:NAME`, `open`, or node ids in hex with commas
/// between them.
/// `since_ms` is a Unix time or a `TIDINGS_SINCE_` constant. The notice `caught_up` ends the
/// history. `position` is empty in a first run. Later it is a result of `tidings_position`, and
/// wins over `since_ms`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_read(
    client: Option<&mut TidingsClient>,
    now: TidingsNow,
    realm: *const c_char,
    filter: *const c_char,
    from: *const c_char,
    since_ms: u64,
    position: *const u8,
    position_len: usize,
    subscription: Option<&mut MaybeUninit<u64>>,
) -> TidingsStatus {
    call_into(client, subscription, |state| {
        // SAFETY: the header requires valid pointers.
        let (realm, filter, from) = unsafe { (text(realm)?, text(filter)?, text(from)?) };
        // SAFETY: the header requires valid pointers.
        let position = unsafe { array(position, position_len)? };
        let request = stream::reading(realm_id(realm)?, filter, from, since_ms, position)?;
        state.at(now).subscribe(request)
    })
}

/// Like `tidings_read`, for a worker, which also gets its share of the anycasts that match
/// `filter`. Every other subscription gets none.
///
/// The worker asks for one such job when `tidings_poll_item` finds nothing, and confirms the job
/// when that call returns it. Write the links' output before you work on the job, or its sender
/// gets the outcome `unknown` after 3 s. Older senders and stations send jobs unasked, so poll up
/// to the notice `ended` before you free the client.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_read_worker(
    client: Option<&mut TidingsClient>,
    now: TidingsNow,
    realm: *const c_char,
    filter: *const c_char,
    from: *const c_char,
    since_ms: u64,
    position: *const u8,
    position_len: usize,
    subscription: Option<&mut MaybeUninit<u64>>,
) -> TidingsStatus {
    call_into(client, subscription, |state| {
        // SAFETY: the header requires valid pointers.
        let (realm, filter, from) = unsafe { (text(realm)?, text(filter)?, text(from)?) };
        // SAFETY: the header requires valid pointers.
        let position = unsafe { array(position, position_len)? };
        let request = stream::reading(realm_id(realm)?, filter, from, since_ms, position)?;
        state.at(now).subscribe(request.worker())
    })
}

/// Copies the position behind the items that were polled from a subscription of `tidings_read`.
/// Store it once you have processed them. It has the format of `tidings sub --resume`.
///
/// With `TIDINGS_STATUS_TOO_SMALL`, `len` is the required capacity.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_position(
    client: Option<&mut TidingsClient>,
    subscription: u64,
    buffer: *mut u8,
    capacity: usize,
    len: Option<&mut MaybeUninit<usize>>,
) -> TidingsStatus {
    call(client, |state| {
        // SAFETY: the header requires valid pointers.
        let (buffer, len) = (unsafe { room(buffer, capacity)? }, len.ok_or(NULL)?);
        let position = state.position(subscription)?;
        let buffer = buffer
            .get_mut(..*len.write(position.len()))
            .ok_or(TOO_SMALL)?;
        buffer.write_copy_of_slice(position.as_bytes());
        Ok(())
    })
}

/// Gets whether a station currently serves the subscription.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_is_subscribed(
    client: Option<&mut TidingsClient>,
    subscription: u64,
    subscribed: Option<&mut MaybeUninit<bool>>,
) -> TidingsStatus {
    call_into(client, subscribed, |state| {
        let status = state
            .endpoint
            .client()
            .subscription(state.subscription(subscription)?);
        Ok(status.is_some_and(|status| status.carriers > 0))
    })
}

/// Ends a subscription. Poll its items up to the notice `ended`. The id is then stale, except for
/// `tidings_position`.
#[unsafe(no_mangle)]
pub extern "C" fn tidings_unsubscribe(
    client: Option<&mut TidingsClient>,
    now: TidingsNow,
    subscription: u64,
) -> TidingsStatus {
    call(client, |state| state.at(now).unsubscribe(subscription))
}

/// Gets the next item and copies its data, or returns `TIDINGS_STATUS_EMPTY`. With
/// `TIDINGS_STATUS_TOO_SMALL` the item stays queued, and `item->data_len` is the required capacity.
///
/// Polling can cause output and actions, so handle both before you sleep.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tidings_poll_item(
    client: Option<&mut TidingsClient>,
    subscription: u64,
    item: Option<&mut MaybeUninit<TidingsItem>>,
    data: *mut u8,
    capacity: usize,
) -> TidingsStatus {
    call(client, |state| {
        // SAFETY: the header requires valid pointers.
        let data = unsafe { room(data, capacity)? };
        state.poll_item(subscription, item.ok_or(NULL)?, data)
    })
}

fn station_ref(index: u64) -> Result<StationRef, Misuse> {
    index.try_into().map(StationRef).or(Err(Misuse::NotDialled))
}
