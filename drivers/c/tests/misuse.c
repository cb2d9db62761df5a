// Wrong calls return error codes and change nothing.

#include <assert.h>
#include <stddef.h>
#include <string.h>

#include "tidings.h"

#define EXPECT(status, call) assert(tidings_##call == TIDINGS_STATUS_##status)

#define SIXTEEN "abababababababab"
#define ID SIXTEEN SIXTEEN SIXTEEN SIXTEEN

// The library must not write beyond the item of a program that was compiled for a release.
_Static_assert(sizeof(size_t) != 8 ||
                   (sizeof(TidingsItem) == 640 && offsetof(TidingsItem, late) == 633),
               "the layout of TidingsItem has changed");

static const TidingsNow now = {0, 1790000000000};
static const TidingsNodeId any = {{0}};
static const TidingsConfig valid = {{1}, {2}, &any, 1, 0, true};
static const uint8_t one[] = {0x01};

static TidingsAction action;
static TidingsItem item;
static uint8_t buffer[256];
static uint64_t id;
static size_t len;
static bool flag;

static void bad_settings(void) {
    TidingsClient *client = NULL;
    TidingsConfig config = valid;
    EXPECT(NULL_POINTER, client_new(NULL, now, &client));
    EXPECT(NULL_POINTER, client_new(&config, now, NULL));
    config.stations = NULL;
    EXPECT(NULL_POINTER, client_new(&config, now, &client));
    config.station_count = 0;
    EXPECT(REFUSED, client_new(&config, now, &client));
    config = valid;
    config.entropy[0] = 0;
    EXPECT(REFUSED, client_new(&config, now, &client));
    char text[5];
    EXPECT(OK, last_error(text, sizeof text));
    assert(strcmp(text, "fill") == 0 && client == NULL);
    EXPECT(NULL_POINTER, last_error(NULL, 1));
    EXPECT(TOO_SMALL, last_error(text, 0));
    tidings_client_free(NULL);
}

// Calls every function that takes a link or a subscription.
static void use_id(TidingsClient *client, uint64_t bad, TidingsStatus expected) {
    assert(tidings_link_down(client, now, bad) == expected);
    assert(tidings_may_read(client, bad, &flag) == expected);
    assert(tidings_handle_input(client, now, bad, one, 1) == expected);
    assert(tidings_peek_output(client, bad, buffer, 1, &len) == expected);
    assert(tidings_handle_written(client, now, bad, 0) == expected);
    assert(tidings_is_subscribed(client, bad, &flag) == expected);
    assert(tidings_unsubscribe(client, now, bad) == expected);
    assert(tidings_position(client, bad, buffer, 1, &len) == expected);
    assert(tidings_poll_item(client, bad, &item, buffer, 1) == expected);
}

static void null_pointers(TidingsClient *client) {
    use_id(NULL, 1, TIDINGS_STATUS_NULL_POINTER);
    EXPECT(NULL_POINTER, close(NULL, now));
    EXPECT(NULL_POINTER, handle_timeout(NULL, now));
    EXPECT(NULL_POINTER, dial_failed(NULL, now, 0));
    EXPECT(NULL_POINTER, client_id(client, NULL));
    EXPECT(NULL_POINTER, last_epoch(client, NULL));
    EXPECT(NULL_POINTER, poll_action(client, NULL));
    EXPECT(NULL_POINTER, poll_timeout(client, NULL));
    EXPECT(NULL_POINTER, link_up(client, now, 0, NULL, NULL));
    EXPECT(NULL_POINTER, publish(client, now, NULL, "a", one, 1, &id));
    EXPECT(NULL_POINTER, publish(client, now, "a", "a", NULL, 1, &id));
    EXPECT(NULL_POINTER, subscribe(client, now, "a", "a", NULL, 1, &id));
    EXPECT(NULL_POINTER, subscribe_open(client, now, "a", NULL, &id));
}

static void bad_requests(TidingsClient *client) {
    EXPECT(REFUSED, subscribe(client, now, "a", "a", NULL, 0, &id));
    EXPECT(REFUSED, subscribe_open(client, now, "", "a", &id));
    EXPECT(REFUSED, read_worker(client, now, "a", "a//b", "open", TIDINGS_SINCE_NOW, NULL, 0, &id));
    EXPECT(REFUSED, subscribe_open(client, now, "a", "\xff", &id));
    EXPECT(REFUSED, publish(client, now, "a", "a/*", one, 1, &id));
    EXPECT(REFUSED, publish(client, now, "a", "a", one, 0, &id));
}

static void only_a_client_that_does_not_resend_needs_a_link(void) {
    TidingsClient *client;
    EXPECT(OK, client_new(&valid, now, &client));
    EXPECT(OK, publish(client, now, "a", "a", one, 1, &id));
    tidings_client_free(client);
    EXPECT(OK, client_new_resending(&valid, 0, now, &client));
    EXPECT(WOULD_BLOCK, publish(client, now, "a", "a", one, 1, &id));
    tidings_client_free(client);
}

static void life_of_a_link(TidingsClient *client) {
    EXPECT(OK, poll_action(client, &action));
    assert(action.kind == TIDINGS_ACTION_KIND_DIAL && action.id == 0);
    EXPECT(REFUSED, link_up(client, now, 65536, NULL, &id));
    EXPECT(REFUSED, dial_failed(client, now, 1));
    EXPECT(OK, link_up(client, now, 0, NULL, &id));
    EXPECT(STALE_ID, unsubscribe(client, now, id));

    uint8_t byte;
    EXPECT(NULL_POINTER, peek_output(client, id, NULL, 1, &len));
    EXPECT(OK, peek_output(client, id, buffer, sizeof buffer, &len));
    EXPECT(REFUSED, handle_written(client, now, id, len + 1));
    EXPECT(OK, handle_written(client, now, id, 4));
    EXPECT(OK, peek_output(client, id, &byte, 1, &len));
    assert(len == 1 && byte == buffer[4]);

    EXPECT(REFUSED, handle_input(client, now, id, one, (size_t)-1));
    EXPECT(OK, handle_input(client, now, id, (const uint8_t *)"HTTP", 4));
    do {
        EXPECT(OK, poll_action(client, &action));
    } while (action.kind != TIDINGS_ACTION_KIND_CLOSE);
    assert(action.id == id && strcmp(action.code, "protocol_error") == 0);
    EXPECT(OK, link_down(client, now, id));
    use_id(client, id, TIDINGS_STATUS_STALE_ID);
}

static void life_of_a_subscription(TidingsClient *client) {
    EXPECT(OK, subscribe(client, now, "a", "a/*", &any, 1, &id));
    EXPECT(EMPTY, poll_item(client, id, &item, buffer, sizeof buffer));
    EXPECT(OK, unsubscribe(client, now, id));
    EXPECT(NULL_POINTER, poll_item(client, id, NULL, buffer, sizeof buffer));
    EXPECT(TOO_SMALL, poll_item(client, id, &item, NULL, 0));
    EXPECT(TOO_SMALL, poll_item(client, id, &item, buffer, item.data_len - 1));
    EXPECT(OK, poll_item(client, id, &item, buffer, item.data_len));
    assert(strcmp(item.notice, "ended") == 0 && memcmp(buffer, "ended: ", 7) == 0);
    uint64_t ended = id;
    EXPECT(OK, subscribe_open(client, now, "a", "a/*", &id));
    use_id(client, ended, TIDINGS_STATUS_STALE_ID);
}

static void a_drained_subscription_gives_its_position(TidingsClient *client) {
    EXPECT(OK, read(client, now, "a", "a/*", "open", TIDINGS_SINCE_NOW, NULL, 0, &id));
    EXPECT(OK, unsubscribe(client, now, id));
    EXPECT(OK, poll_item(client, id, &item, buffer, sizeof buffer));
    assert(strcmp(item.notice, "ended") == 0);
    EXPECT(OK, position(client, id, buffer, sizeof buffer, &len));
    EXPECT(STALE_ID, poll_item(client, id, &item, buffer, sizeof buffer));
}

static void resending_needs_no_link_and_ends_in_time(void) {
    TidingsClient *client;
    EXPECT(NULL_POINTER, client_new_resending(NULL, 1000, now, &client));
    EXPECT(OK, client_new_resending(&valid, 1000, now, &client));
    EXPECT(OK, publish(client, now, "a", "a", one, 1, &id));
    EXPECT(OK, handle_timeout(client, (TidingsNow){1000000, 1790000001000}));
    do {
        EXPECT(OK, poll_action(client, &action));
    } while (action.kind != TIDINGS_ACTION_KIND_SETTLED);
    assert(action.id == id && strcmp(action.code, "unknown") == 0);
    tidings_client_free(client);
}

static bool error_has(const char *part) {
    char text[512];
    EXPECT(OK, last_error(text, sizeof text));
    return strstr(text, part) != NULL;
}

static void a_bad_target_is_refused_and_never_shows_a_key(void) {
    TidingsClient *client = NULL;
    const uint8_t zeros[32] = {0};
    EXPECT(NULL_POINTER, client_open(NULL, NULL, 0, now, &client));
    EXPECT(NULL_POINTER, client_open("127.0.0.1:1", NULL, 0, now, NULL));
    EXPECT(REFUSED, client_open("127.0.0.1:1", zeros, 0, now, &client));
    EXPECT(REFUSED, client_open("tls://127.0.0.1:1", NULL, 0, now, &client));
    const char *damaged[] = {
        "{\"tidings_invitation\":1,\"key\":\"tidings-key-v1 ed25519 " ID,
        "\"key\":\"tidings-key-v1 ed25519 " ID "\"}",
        "key: tidings-key-v1 ed25519 " ID,
        "tidings-key-v1 ed25519 " ID,
    };
    for (size_t i = 0; i < sizeof damaged / sizeof *damaged; i++) {
        EXPECT(REFUSED, client_open(damaged[i], NULL, 0, now, &client));
        assert(client == NULL && !error_has(SIXTEEN));
    }
}

// Takes the actions up to one of this kind.
static void await(TidingsClient *client, TidingsActionKind kind) {
    do {
        EXPECT(OK, poll_action(client, &action));
    } while (action.kind != kind);
}

// Returns a client whose link `id` has written the start of a TLS handshake.
static TidingsClient *start_tls(void) {
    TidingsClient *client;
    TidingsAddress address;
    uint64_t second;
    EXPECT(OK, client_open("tls://" ID "@[::1]:7400", NULL, 0, now, &client));
    EXPECT(OK, station_address(client, 0, &address));
    assert(strcmp(address.host, "::1") == 0 && address.port == 7400);
    EXPECT(REFUSED, station_address(client, 1, &address));
    await(client, TIDINGS_ACTION_KIND_DIAL);
    EXPECT(OK, link_up(client, now, 0, NULL, &id));
    EXPECT(REFUSED, link_up(client, now, 0, NULL, &second));
    EXPECT(OK, peek_output(client, id, buffer, 3, &len));
    assert(len == 3 && memcmp(buffer, "\x16\x03\x01", 3) == 0);
    EXPECT(REFUSED, handle_written(client, now, id, 4));
    EXPECT(OK, handle_written(client, now, id, 1));
    EXPECT(OK, peek_output(client, id, buffer, 2, &len));
    assert(len == 2 && memcmp(buffer, "\x03\x01", 2) == 0);
    return client;
}

static void expect_close(TidingsClient *client, const char *code) {
    await(client, TIDINGS_ACTION_KIND_CLOSE);
    assert(action.id == id && strcmp(action.code, code) == 0);
    EXPECT(EMPTY, poll_action(client, &action));
    EXPECT(OK, link_down(client, now, id));
}

static void a_tls_handshake_ends_with_its_reason(void) {
    TidingsClient *client = start_tls();
    EXPECT(OK, handle_input(client, now, id, (const uint8_t *)"HTTP/1.1", 8));
    expect_close(client, "not_tls");
    await(client, TIDINGS_ACTION_KIND_REPORT);
    assert(strcmp(action.reason, "not_tls") == 0);
    EXPECT(REFUSED, link_up(client, now, 0, NULL, &id));
    tidings_client_free(client);

    client = start_tls();
    uint64_t deadline;
    EXPECT(OK, poll_timeout(client, &deadline));
    assert(deadline <= 20000000);
    EXPECT(OK, handle_timeout(client, (TidingsNow){20000000, 1790000020000}));
    expect_close(client, "handshake_timeout");
    tidings_client_free(client);

    client = start_tls();
    EXPECT(OK, close(client, now));
    expect_close(client, "normal");
    tidings_client_free(client);
}

static void a_position_serves_only_its_own_reader(TidingsClient *client) {
    const uint64_t since = TIDINGS_SINCE_NOW;
    EXPECT(REFUSED, read(client, now, "a", "a/*", "everyone", since, NULL, 0, &id));
    EXPECT(REFUSED, read(client, now, "a", "a/*", "members", since, NULL, 0, &id));
    assert(error_has("invitation"));
    EXPECT(OK, subscribe_open(client, now, "a", "a/*", &id));
    EXPECT(REFUSED, position(client, id, buffer, sizeof buffer, &len));

    EXPECT(OK, read(client, now, "a", "a/*", ID "," ID, since, NULL, 0, &id));
    EXPECT(TOO_SMALL, position(client, id, NULL, 0, &len));
    EXPECT(OK, position(client, id, buffer, len, &len));
    EXPECT(REFUSED, read(client, now, "a", "a/b", "open", since, buffer, len, &id));
    EXPECT(REFUSED, read(client, now, "a", "a/*", "open", since, buffer, len / 2, &id));
    EXPECT(OK, read(client, now, "a", "a/*", "open", since, buffer, len, &id));

    // A position must not cover an item that the caller has not got.
    EXPECT(OK, unsubscribe(client, now, id));
    EXPECT(TOO_SMALL, poll_item(client, id, &item, NULL, 0));
    EXPECT(REFUSED, position(client, id, buffer, sizeof buffer, &len));
    assert(error_has("larger buffer"));
}

int main(void) {
    TidingsClient *client;
    bad_settings();
    a_bad_target_is_refused_and_never_shows_a_key();
    a_tls_handshake_ends_with_its_reason();
    resending_needs_no_link_and_ends_in_time();
    only_a_client_that_does_not_resend_needs_a_link();
    EXPECT(OK, client_new(&valid, now, &client));
    null_pointers(client);
    bad_requests(client);
    life_of_a_link(client);
    life_of_a_subscription(client);
    a_drained_subscription_gives_its_position(client);
    a_position_serves_only_its_own_reader(client);
    use_id(client, 0, TIDINGS_STATUS_STALE_ID);
    use_id(client, UINT64_MAX, TIDINGS_STATUS_STALE_ID);
    EXPECT(OK, handle_timeout(client, (TidingsNow){UINT64_MAX, UINT64_MAX}));
    tidings_client_free(client);
}
