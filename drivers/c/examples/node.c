// A tidings node over POSIX sockets.
//
// Usage: node 127.0.0.1 PORT REALM FILTER [TOPIC]
//
// It prints each fact and notice as a line of JSON, and reconnects when its link ends. With TOPIC,
// it also publishes each line of standard input, and exits at the end of the input.

#define _DEFAULT_SOURCE

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "tidings.h"

typedef struct {
    TidingsClient *client;
    TidingsNow now;
    struct sockaddr_in station;
    const char *realm, *topic;
    int socket; // -1 without a link
    uint64_t link, subscription;
    char input[65536]; // lines that are not published yet
    size_t input_len, unsettled;
    bool subscribed, input_ended, publish_failed;
} Node;

static void fail(const char *message) {
    fprintf(stderr, "%s\n", message);
    exit(2);
}

// Exits after an error. Returns false if there was nothing to poll.
static bool check(TidingsStatus status) {
    if (status < 0) {
        char message[256];
        tidings_last_error(message, sizeof message);
        fail(message);
    }
    return status == TIDINGS_STATUS_OK;
}

static uint64_t microseconds(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return (uint64_t)time.tv_sec * 1000000 + (uint64_t)time.tv_nsec / 1000;
}

static TidingsNow read_clocks(void) {
    return (TidingsNow){microseconds(CLOCK_MONOTONIC), microseconds(CLOCK_REALTIME) / 1000};
}

// --- The link ---

static bool try_again(void) {
    return errno == EAGAIN || errno == EINTR;
}

// The connection completes in the background. If it fails, so does the first write.
static void dial(Node *node, uint64_t station) {
    int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    if (fd < 0 || fcntl(fd, F_SETFL, O_NONBLOCK) < 0) fail("cannot create a socket");
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    if (connect(fd, (struct sockaddr *)&node->station, sizeof node->station) == 0 ||
        errno == EINPROGRESS) {
        node->socket = fd;
        check(tidings_link_up(node->client, node->now, station, NULL, &node->link));
    } else {
        close(fd);
        check(tidings_dial_failed(node->client, node->now, station));
    }
}

static void hang_up(Node *node) {
    if (node->socket < 0) return;
    close(node->socket);
    node->socket = -1;
    check(tidings_link_down(node->client, node->now, node->link));
}

static bool may_read(Node *node) {
    bool allowed = false;
    if (node->socket >= 0) check(tidings_may_read(node->client, node->link, &allowed));
    return allowed;
}

static void read_link(Node *node) {
    uint8_t bytes[16384];
    ssize_t len = recv(node->socket, bytes, sizeof bytes, 0);
    if (len > 0) {
        check(tidings_handle_input(node->client, node->now, node->link, bytes, (size_t)len));
    } else if (len == 0 || !try_again()) {
        hang_up(node);
    }
}

// Returns true if output remains because the socket is full.
static bool write_link(Node *node) {
    uint8_t bytes[16384];
    size_t len;
    while (node->socket >= 0 &&
           check(tidings_peek_output(node->client, node->link, bytes, sizeof bytes, &len))) {
        ssize_t sent = send(node->socket, bytes, len, MSG_NOSIGNAL);
        if (sent >= 0) {
            check(tidings_handle_written(node->client, node->now, node->link, (size_t)sent));
        } else if (try_again()) {
            return true;
        } else {
            hang_up(node);
        }
    }
    return false;
}

// Returns whether there was any action.
static bool run_actions(Node *node) {
    bool any = false;
    for (TidingsAction action; check(tidings_poll_action(node->client, &action)); any = true) {
        switch (action.kind) {
        case TIDINGS_ACTION_KIND_DIAL:
            dial(node, action.id);
            break;
        case TIDINGS_ACTION_KIND_CLOSE:
            write_link(node);
            hang_up(node);
            break;
        case TIDINGS_ACTION_KIND_SETTLED:
            node->unsettled--;
            if (strcmp(action.code, "routed") != 0 && strcmp(action.code, "no_subscriber") != 0) {
                fprintf(stderr, "publication failed: %s %s\n", action.code, action.reason);
                node->publish_failed = true;
            }
            break;
        default:
            fprintf(stderr, "%s %s\n", action.code, action.reason);
        }
    }
    return any;
}

// --- Subscribing ---

static void print_hex(FILE *to, const uint8_t *bytes, size_t len) {
    for (size_t i = 0; i < len; i++) fprintf(to, "%02x", bytes[i]);
}

// Prints a JSON field with UTF-8 text. Control characters are escaped, including U+0080 to U+009F.
static void print_text(const char *name, const uint8_t *text, size_t len) {
    printf(",\"%s\":\"", name);
    for (size_t i = 0; i < len; i++) {
        bool high_control = text[i] == 0xc2 && text[i + 1] < 0xa0;
        if (high_control) i++;
        bool escape = high_control || text[i] < ' ' || strchr("\"\\\x7f", text[i]);
        printf(escape ? "\\u%04x" : "%c", text[i]);
    }
    putchar('"');
}

// Prints CBOR text as text and any other value in hex. The library has validated the CBOR.
static void print_payload(const uint8_t *cbor, size_t len) {
    if (cbor[0] >> 5 == 3) {
        int size = cbor[0] & 31;
        size_t head = size < 24 ? 1 : 1 + (1u << (size - 24));
        print_text("payload", cbor + head, len - head);
    } else {
        printf(",\"cbor\":\"");
        print_hex(stdout, cbor, len);
        putchar('"');
    }
}

static void print_items(Node *node) {
    static uint8_t data[1 << 20]; // No frame is longer.
    TidingsItem item;
    while (check(tidings_poll_item(node->client, node->subscription, &item, data, sizeof data))) {
        if (item.notice[0]) {
            printf("{\"notice\":\"%s\"", item.notice);
            if (item.seq) {
                printf(",\"first\":%" PRIu64 ",\"last\":%" PRIu64, item.seq, item.last_seq);
            }
            print_text("text", data, item.data_len);
        } else {
            printf("{\"seq\":%" PRIu64 ",\"late\":%s", item.seq, item.late ? "true" : "false");
            print_text("topic", (const uint8_t *)item.topic, item.topic_len);
            print_payload(data, item.data_len);
        }
        puts("}");
    }
    if (fflush(stdout) != 0) fail("cannot write to standard output");
}

static void announce_subscription(Node *node) {
    TidingsNodeId id;
    check(tidings_is_subscribed(node->client, node->subscription, &node->subscribed));
    if (!node->subscribed) return;
    check(tidings_client_id(node->client, &id));
    fputs("subscribed as ", stderr);
    print_hex(stderr, id.bytes, sizeof id.bytes);
    fputc('\n', stderr);
}

// --- Publishing ---

static void read_input(Node *node) {
    size_t room = sizeof node->input - node->input_len;
    if (room == 0) fail("a line exceeds 65,535 bytes");
    ssize_t len = read(STDIN_FILENO, node->input + node->input_len, room);
    if (len < 0 && !try_again()) fail("cannot read standard input");
    if (len > 0) node->input_len += (size_t)len;
    node->input_ended = len == 0;
    if (node->input_ended && node->input_len > 0) node->input[node->input_len++] = '\n';
}

// Encodes up to 65,535 bytes as CBOR text with the shortest head. Returns the encoded length.
static size_t encode_text(uint8_t *cbor, const char *text, size_t len) {
    size_t head = 0;
    cbor[head++] = (uint8_t)(0x60 | (len < 24 ? len : len < 256 ? 24 : 25));
    if (len >= 256) cbor[head++] = (uint8_t)(len >> 8);
    if (len >= 24) cbor[head++] = (uint8_t)len;
    memcpy(cbor + head, text, len);
    return head + len;
}

// Publishes the complete lines. Returns true if it needs more input.
static bool publish_lines(Node *node) {
    static uint8_t cbor[sizeof node->input + 3];
    for (char *end; (end = memchr(node->input, '\n', node->input_len));) {
        size_t len = (size_t)(end - node->input);
        uint64_t ticket;
        TidingsStatus status = tidings_publish(node->client, node->now, node->realm, node->topic,
                                               cbor, encode_text(cbor, node->input, len), &ticket);
        if (status == TIDINGS_STATUS_WOULD_BLOCK) return false;
        check(status);
        node->unsettled++;
        node->input_len -= len + 1;
        memmove(node->input, end + 1, node->input_len);
    }
    return node->topic && !node->input_ended;
}

// --- The loop ---

static int timeout_ms(Node *node) {
    uint64_t deadline, now = microseconds(CLOCK_MONOTONIC);
    check(tidings_poll_timeout(node->client, &deadline));
    uint64_t wait = deadline > now ? (deadline - now) / 1000 + 1 : 0;
    return wait < 60000 ? (int)wait : 60000;
}

static void run(Node *node) {
    for (;;) {
        check(tidings_handle_timeout(node->client, node->now));
        bool wants_input, blocked;
        do {
            wants_input = publish_lines(node);
            blocked = write_link(node);
            print_items(node);
        } while (run_actions(node));
        if (!node->subscribed) announce_subscription(node);
        if (node->input_ended && node->input_len == 0 && node->unsettled == 0) return;

        short events = (short)((may_read(node) ? POLLIN : 0) | (blocked ? POLLOUT : 0));
        int input = wants_input ? STDIN_FILENO : -1;
        struct pollfd fds[] = {{node->socket, events, 0}, {input, POLLIN, 0}};
        poll(fds, 2, timeout_ms(node));
        node->now = read_clocks();
        if (fds[0].revents && may_read(node)) read_link(node);
        if (fds[1].revents) read_input(node);
    }
}

static struct sockaddr_in parse_address(const char *host, const char *port) {
    char *end;
    long number = strtol(port, &end, 10);
    if (*end || number < 1 || number > 65535) fail("the port must be from 1 to 65535");
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)number)};
    if (inet_pton(AF_INET, host, &address.sin_addr) != 1 ||
        ntohl(address.sin_addr.s_addr) >> 24 != 127) {
        fail("this example has no TLS: use a loopback address such as 127.0.0.1");
    }
    return address;
}

int main(int argc, char **argv) {
    if (argc < 5 || argc > 6) fail("usage: node 127.0.0.1 PORT REALM FILTER [TOPIC]");
    Node node = {.now = read_clocks(), .realm = argv[3], .topic = argv[5], .socket = -1};
    node.station = parse_address(argv[1], argv[2]);

    // A real node stores its key and its last epoch, and names the id of its station.
    TidingsNodeId any_station = {{0}};
    TidingsConfig config = {.stations = &any_station, .station_count = 1, .allow_local = true};
    if (getentropy(config.secret_key, 32) != 0 || getentropy(config.entropy, 32) != 0) {
        fail("cannot get random bytes");
    }
    uint64_t resend_for_ms = 5 * 60 * 1000;
    check(tidings_client_new_resending(&config, resend_for_ms, node.now, &node.client));
    explicit_bzero(&config, sizeof config);
    check(tidings_subscribe_open(node.client, node.now, node.realm, argv[4], &node.subscription));

    run(&node);

    check(tidings_close(node.client, node.now));
    run_actions(&node);
    tidings_client_free(node.client);
    return node.publish_failed;
}
