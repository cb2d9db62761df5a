// A tidings node over POSIX sockets.
//
// Usage: node 127.0.0.1 PORT REALM FILTER [TOPIC]
//        node --invited INVITATION POSITION REALM FILTER [TOPIC]
//
// It prints each fact and notice as a line of JSON, and reconnects when its link ends. With TOPIC,
// it also publishes each line of standard input, and exits at the end of the input.
//
// The second form joins a realm of `tidings up`. INVITATION is a file with the output of
// `tidings invite --json`. The node reads the history, and later runs resume from POSITION.

#define _DEFAULT_SOURCE

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "tidings.h"

enum { MAX_STATIONS = 16, SAVE_US = 500000 };

typedef struct {
    uint64_t id; // 0 without a link
    int socket;
    unsigned dials;
    bool blocked; // Output remains because the socket is full.
} Link;

typedef struct {
    TidingsClient *client;
    TidingsNow now;
    const char *host, *port; // NULL if an invitation names the stations
    const char *realm, *topic, *position;
    Link links[MAX_STATIONS];
    uint64_t subscription, saved_us;
    char input[65536]; // lines that are not published yet
    size_t input_len, unsettled;
    bool subscribed, unsaved, input_ended, publish_failed;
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

// Starts to connect, or returns -1. Each attempt takes another address of the host. The lookup of a
// name blocks, which a program with other work would do on a thread.
static int start_connecting(const char *host, const char *port, unsigned attempt) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *all;
    if (getaddrinfo(host, port, &hints, &all) != 0) return -1;
    struct addrinfo *to = all;
    for (attempt %= 64; attempt > 0; attempt--) to = to->ai_next ? to->ai_next : all;
    int fd = socket(to->ai_family, SOCK_STREAM, 0), on = 1;
    if (fd >= 0) {
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        if (fcntl(fd, F_SETFL, O_NONBLOCK) < 0 ||
            (connect(fd, to->ai_addr, to->ai_addrlen) != 0 && errno != EINPROGRESS)) {
            close(fd);
            fd = -1;
        }
    }
    freeaddrinfo(all);
    return fd;
}

// The connection completes in the background. If it fails, so does the first write.
static void dial(Node *node, uint64_t station) {
    if (station >= MAX_STATIONS) fail("the invitation names too many stations");
    Link *link = &node->links[station];
    if (node->host) {
        link->socket = start_connecting(node->host, node->port, 0);
    } else {
        TidingsAddress address;
        char port[6];
        check(tidings_station_address(node->client, station, &address));
        snprintf(port, sizeof port, "%u", address.port);
        link->socket = start_connecting(address.host, port, link->dials++);
    }
    if (link->socket >= 0) {
        check(tidings_link_up(node->client, node->now, station, NULL, &link->id));
    } else {
        check(tidings_dial_failed(node->client, node->now, station));
    }
}

static void hang_up(Node *node, Link *link) {
    if (!link->id) return;
    close(link->socket);
    check(tidings_link_down(node->client, node->now, link->id));
    link->id = 0;
}

static bool may_read(Node *node, Link *link) {
    bool allowed = false;
    if (link->id) check(tidings_may_read(node->client, link->id, &allowed));
    return allowed;
}

static void read_link(Node *node, Link *link) {
    uint8_t bytes[16384];
    ssize_t len = recv(link->socket, bytes, sizeof bytes, 0);
    if (len > 0) {
        check(tidings_handle_input(node->client, node->now, link->id, bytes, (size_t)len));
    } else if (len == 0 || !try_again()) {
        hang_up(node, link);
    }
}

// Returns whether it wrote anything.
static bool write_link(Node *node, Link *link) {
    uint8_t bytes[16384];
    size_t len;
    bool any = false;
    link->blocked = false;
    while (link->id && !link->blocked &&
           check(tidings_peek_output(node->client, link->id, bytes, sizeof bytes, &len))) {
        ssize_t sent = send(link->socket, bytes, len, MSG_NOSIGNAL);
        if (sent >= 0) {
            check(tidings_handle_written(node->client, node->now, link->id, (size_t)sent));
            any = true;
        } else if (try_again()) {
            link->blocked = true;
        } else {
            hang_up(node, link);
        }
    }
    return any;
}

static void close_link(Node *node, uint64_t id) {
    for (Link *link = node->links; link < node->links + MAX_STATIONS; link++) {
        if (link->id != id) continue;
        write_link(node, link);
        hang_up(node, link);
    }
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
            close_link(node, action.id);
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
            if (item.loss) fputs(",\"loss\":true", stdout);
            if (item.seq) {
                printf(",\"first\":%" PRIu64 ",\"last\":%" PRIu64, item.seq, item.last_seq);
            }
            print_text("text", data, item.data_len);
        } else {
            printf("{\"seq\":%" PRIu64 ",\"late\":%s", item.seq, item.late ? "true" : "false");
            if (item.sealed) fputs(",\"sealed\":true", stdout);
            print_text("topic", (const uint8_t *)item.topic, item.topic_len);
            print_payload(data, item.data_len);
        }
        puts("}");
        node->unsaved = node->position != NULL;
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

// Replaces the file in one step, so that a crash leaves the old position or the new one.
static void save_position(Node *node) {
    size_t len;
    TidingsStatus status = tidings_position(node->client, node->subscription, NULL, 0, &len);
    if (status != TIDINGS_STATUS_TOO_SMALL) check(status);
    uint8_t *position = malloc(len);
    check(tidings_position(node->client, node->subscription, position, len, &len));
    char draft[4096];
    bool fits = snprintf(draft, sizeof draft, "%s.new", node->position) < (int)sizeof draft;
    FILE *file = fits ? fopen(draft, "wb") : NULL;
    if (!file || fwrite(position, 1, len, file) != len || fflush(file) != 0 ||
        fsync(fileno(file)) != 0 || fclose(file) != 0 || rename(draft, node->position) != 0) {
        fail("cannot save the position");
    }
    free(position);
    node->unsaved = false;
    node->saved_us = node->now.monotonic_us;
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
    if (node->unsaved && node->saved_us + SAVE_US < deadline) deadline = node->saved_us + SAVE_US;
    uint64_t wait = deadline > now ? (deadline - now) / 1000 + 1 : 0;
    return wait < 60000 ? (int)wait : 60000;
}

// Sleeps until a link, standard input or a deadline needs attention, and reads what has arrived.
static void wait_and_read(Node *node, bool wants_input) {
    struct pollfd fds[MAX_STATIONS + 1];
    for (int i = 0; i < MAX_STATIONS; i++) {
        Link *link = &node->links[i];
        short events = (short)((may_read(node, link) ? POLLIN : 0) | (link->blocked ? POLLOUT : 0));
        fds[i] = (struct pollfd){link->id && events ? link->socket : -1, events, 0};
    }
    fds[MAX_STATIONS] = (struct pollfd){wants_input ? STDIN_FILENO : -1, POLLIN, 0};
    poll(fds, MAX_STATIONS + 1, timeout_ms(node));
    node->now = read_clocks();
    for (int i = 0; i < MAX_STATIONS; i++) {
        if (fds[i].revents && may_read(node, &node->links[i])) read_link(node, &node->links[i]);
    }
    if (fds[MAX_STATIONS].revents) read_input(node);
}

static void run(Node *node) {
    for (;;) {
        check(tidings_handle_timeout(node->client, node->now));
        bool wants_input, wrote;
        do {
            wants_input = publish_lines(node);
            print_items(node);
            wrote = false;
            for (int i = 0; i < MAX_STATIONS; i++) wrote |= write_link(node, &node->links[i]);
        } while (run_actions(node) || wrote);
        if (!node->subscribed) announce_subscription(node);
        bool done = node->input_ended && node->input_len == 0 && node->unsettled == 0;
        if (node->unsaved && (done || node->now.monotonic_us >= node->saved_us + SAVE_US)) {
            save_position(node);
        }
        if (done) return;
        wait_and_read(node, wants_input);
    }
}

// --- The start ---

// Returns the content of a file and a final NUL, or NULL if the file does not exist.
static char *read_file(const char *path, size_t *len) {
    FILE *file = fopen(path, "rb");
    *len = 0;
    if (!file && errno == ENOENT) return NULL;
    long size = file && fseek(file, 0, SEEK_END) == 0 ? ftell(file) : -1;
    char *content = size > 0 ? calloc((size_t)size + 1, 1) : NULL;
    if (!content || fseek(file, 0, SEEK_SET) != 0 || fread(content, (size_t)size, 1, file) != 1) {
        fail("the invitation or the position is empty or cannot be read");
    }
    fclose(file);
    *len = (size_t)size;
    return content;
}

// A real node also stores its last epoch.
static void start_invited(Node *node, const char *file, const char *filter) {
    size_t len;
    char *invitation = read_file(file, &len);
    if (!invitation) fail("the file of the invitation does not exist");
    check(tidings_client_open(invitation, NULL, 0, node->now, &node->client));
    explicit_bzero(invitation, len);
    free(invitation);
    char *position = read_file(node->position, &len);
    check(tidings_read(node->client, node->now, node->realm, filter, "invited", TIDINGS_SINCE_START,
                       (const uint8_t *)position, len, &node->subscription));
    free(position);
}

// A real node stores its key and its last epoch, and names the id of its station.
static void start_local(Node *node, const char *filter) {
    char *end;
    long port = strtol(node->port, &end, 10);
    if (*end || port < 1 || port > 65535) fail("the port must be from 1 to 65535");
    struct in_addr ip;
    if (inet_pton(AF_INET, node->host, &ip) != 1 || ntohl(ip.s_addr) >> 24 != 127) {
        fail("this form has no TLS: use a loopback address such as 127.0.0.1, or --invited");
    }
    TidingsNodeId any_station = {{0}};
    TidingsConfig config = {.stations = &any_station, .station_count = 1, .allow_local = true};
    if (getentropy(config.secret_key, 32) != 0 || getentropy(config.entropy, 32) != 0) {
        fail("cannot get random bytes");
    }
    check(tidings_client_new(&config, node->now, &node->client));
    explicit_bzero(&config, sizeof config);
    check(tidings_subscribe_open(node->client, node->now, node->realm, filter,
                                 &node->subscription));
}

int main(int argc, char **argv) {
    bool invited = argc > 1 && strcmp(argv[1], "--invited") == 0;
    if (invited) argc--, argv++;
    if (argc < 5 || argc > 6) {
        fail("usage: node 127.0.0.1 PORT REALM FILTER [TOPIC]\n"
             "       node --invited INVITATION POSITION REALM FILTER [TOPIC]");
    }
    Node node = {.now = read_clocks(), .realm = argv[3], .topic = argv[5]};
    if (invited) {
        node.position = argv[2];
        start_invited(&node, argv[1], argv[4]);
    } else {
        node.host = argv[1], node.port = argv[2];
        start_local(&node, argv[4]);
    }

    run(&node);

    check(tidings_close(node.client, node.now));
    run_actions(&node);
    tidings_client_free(node.client);
    return node.publish_failed;
}
