// The C library as a program under test. README.md describes its arguments.
//
// The sockets and the loop are those of the manual's example. This file replaces the example's
// start and its output.

#define _DEFAULT_SOURCE

#include "tidings.h"

static TidingsStatus print_payloads(TidingsClient *client, uint64_t subscription, TidingsItem *item,
                                    uint8_t *data, size_t capacity);

#undef _DEFAULT_SOURCE // The example defines it again.
#define main example_main
#define tidings_poll_item print_payloads
#include "../../../drivers/c/examples/node.c"
#undef tidings_poll_item
#undef main

static Node program;
static bool has_lost, is_worker;

// The stations must learn that the program has a job before that job blocks the loop.
static void work(void) {
    for (int i = 0; i < MAX_STATIONS; i++) write_link(&program, &program.links[i]);
    usleep(20000);
}

// Takes every item, so that the example's loop finds none to print.
static TidingsStatus print_payloads(TidingsClient *client, uint64_t subscription, TidingsItem *item,
                                    uint8_t *data, size_t capacity) {
    while (check(tidings_poll_item(client, subscription, item, data, capacity))) {
        int len = (int)item->data_len;
        if (item->notice[0]) {
            fprintf(stderr, "%s: %.*s\n", item->notice, len, (char *)data);
        } else if (data[0] == 0x60 + len - 1 && len <= 24) {
            if (is_worker) work();
            printf("%.*s\n", len - 1, (char *)data + 1);
        } else {
            fail("a payload is no text of under 24 bytes");
        }
        has_lost |= item->loss;
        if (strcmp(item->notice, "subscription_refused") == 0) exit(1);
        if (program.position && strcmp(item->notice, "caught_up") == 0) {
            program.unsaved = program.input_ended = true;
        }
    }
    return TIDINGS_STATUS_EMPTY;
}

// A C program stores its key as it likes. This one reads a file of `tidings keygen`.
static const uint8_t *read_key(const char *path) {
    static uint8_t key[32];
    size_t len;
    const char *text = read_file(path, &len), *hex = text ? strrchr(text, ' ') : NULL;
    for (size_t i = 0; i < sizeof key; i++) {
        if (!hex || sscanf(hex + 1 + 2 * i, "%2hhx", &key[i]) != 1) fail("cannot read the key");
    }
    return key;
}

int main(int argc, char **argv) {
    if (argc < 4) fail("usage: on_c ROLE INVITATION SUBJECT [FILTER | KEY | ID]");
    const char *role = argv[1], *file = argv[2], *filter = argv[3], *extra = argv[4];
    char path[4096];
    snprintf(path, sizeof path, "%s.position", file);
    if (strcmp(role, "sign") == 0) {
        // The library signs no passes, so a site in C runs the command.
        execlp("tidings", "tidings", "invite", file, "--id", extra, "--read", filter, (char *)NULL);
        fail("cannot run tidings");
    } else if (strcmp(role, "send") == 0 || strcmp(role, "submit") == 0) {
        program.topic = filter;
        filter = "demo/acme/nothing"; // The example's loop needs a subscription.
    } else if (strcmp(role, "work") == 0) {
        is_worker = true;
        program.topic = "demo/acme/nothing"; // The loop of a publisher ends with its input.
    } else if (strcmp(role, "resume") == 0) {
        program.position = path;
    } else if (strcmp(role, "follow") != 0) {
        fail("unknown role");
    }

    size_t len;
    program.now = read_clocks();
    program.realm = "demo";
    const uint8_t *key = extra && !program.topic ? read_key(extra) : NULL;
    check(tidings_client_open(read_file(file, &len), key, 0, program.now, &program.client));
    if (extra && program.topic) check(tidings_allow_unsealed(program.client, extra));
    len = 0;
    const char *position = program.position ? read_file(path, &len) : NULL;
    uint64_t since = program.topic ? TIDINGS_SINCE_NOW : TIDINGS_SINCE_START;
    check((is_worker ? tidings_read_worker : tidings_read)(
        program.client, program.now, program.realm, filter, "invited", since,
        (const uint8_t *)position, len, &program.subscription));
    run(&program);
    check(tidings_close(program.client, program.now));
    run_actions(&program);
    return program.publish_failed || has_lost;
}
