// Wrong calls return error codes and change nothing.

#include <assert.h>
#include <string.h>

#include "tidings.h"

#define EXPECT(status, call) assert(tidings_##call == TIDINGS_STATUS_##status)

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
    EXPECT(REFUSED, subscribe_open(client, now, "a", "\xff", &id));
    EXPECT(REFUSED, publish(client, now, "a", "a/*", one, 1, &id));
    EXPECT(REFUSED, publish(client, now, "a", "a", one, 0, &id));
    EXPECT(WOULD_BLOCK, publish(client, now, "a", "a", one, 1, &id));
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

int main(void) {
    TidingsClient *client;
    bad_settings();
    resending_needs_no_link_and_ends_in_time();
    EXPECT(OK, client_new(&valid, now, &client));
    null_pointers(client);
    bad_requests(client);
    life_of_a_link(client);
    life_of_a_subscription(client);
    use_id(client, 0, TIDINGS_STATUS_STALE_ID);
    use_id(client, UINT64_MAX, TIDINGS_STATUS_STALE_ID);
    EXPECT(OK, handle_timeout(client, (TidingsNow){UINT64_MAX, UINT64_MAX}));
    tidings_client_free(client);
}
