//! The text that `tidings config example` prints: a commented configuration file that shows
//! operators every key with its default. A test compares its values with the defaults.

/// Keys without a default are commented out.
pub(crate) const TEXT: &str = r#"# Settings of a tidings station and node. Every key is optional, and the defaults are shown.
# Paths are relative to this file. Command-line flags take precedence.
# Durations: 30 (seconds), "500ms", "10m", "1h". Sizes: 65536, "64KiB", "256MiB", "1GiB".
# Check a file with: tidings config check FILE

[station]                              # tidings station --config FILE
listen = "tcp://127.0.0.1:7400"        # this host only; on a network, use "tls://0.0.0.0:7400" and set admit
#key = "station.key"                   # from tidings keygen; without it or keep, the node id changes on every start
#metrics = "127.0.0.1:7401"            # serve /metrics and /healthz here, and /status and /members to loopback
#websocket = "127.0.0.1:7402"          # also accept nodes over WebSocket here, for browsers
websocket_origins = []                 # the sites whose pages may connect, as "https://example.com"
trusted_proxies = []                   # IP addresses or networks whose X-Forwarded-For names a WebSocket's client
probe_every = "30s"                    # keepalive interval; two missed answers close the link
max_frame = "1MiB"                     # the longest frame that the station accepts
pin = []                               # names of realms with a reserved place in subscribed_realms
gateways = []                          # node ids that may forward publications signed by others
peers = []                             # all stations of the mesh, as "tls://NODEID@HOST:7400"; may include this one
#mesh_name = "example"                 # peers with different names refuse each other
interest_interval = "50ms"             # how long subscription changes are gathered for peers; at most 500ms
#data = "data"                         # the folder for kept realms and records; trust needs it, or a backbone
keep = []                              # realms to store in that folder, as "REALM=7d" or "REALM=forever"; a new log needs the age
#keep_bytes = "4GiB"                   # the size limit of a kept realm or a backbone's stream
#keep_full = "refuse"                  # a full realm refuses publications, as by default; "evict" removes its oldest entries
#keep_quota = "100MiB"                 # what one publisher may add to such a realm in a day of UTC; no limit by default
keep_last = []                         # filters whose last values outlast the log, as "REALM/settings/**"; the log remembers them
#keep_keys = "30d"                     # tidings up: how long sealed history stays readable; "log" follows keep
extend_grants = false                  # tidings up: a member needs no new grant while it is a member
slow_subscribers = "wait"              # in other realms, publishers wait for them; "skip" gives them a gap
trust = []                             # realm keys, as "REALM=KEYID" from tidings realm create
admit = []                             # "[REALM=]WHO" with open, members, none, node:ID or org:NAME; required beyond loopback, where other realms admit nobody
may_publish = []                       # "FILTER=WHO", also with own or name:NAME; a realm with such a rule refuses all other publications
may_subscribe = []                     # "FILTER=WHO", also with own or name:NAME; a realm with such a rule refuses all other subscriptions
presence = []                          # "[REALM=]WHO": the members that may ask who is connected; the realm's key always may
sealed = []                            # filters under which unsealed publications are refused

[station.backbone]                     # keep publications in NATS JetStream, in place of a mesh
servers = []                           # one cluster, as "tls://HOST:4222", or "nats://HOST:4222" on loopback
plaintext = false                      # allow nats:// beyond loopback, where the network can read topics and unsealed payloads
realms = []                            # names of the realms to serve; all others are refused
#name = "default"                      # stations with the same name share streams
batch_signatures = false               # faster, but refuses subscribers that cannot verify batches
#replicas = 3                          # of new streams; default: 3 in a cluster, otherwise 1
#domain = "hub"                        # the JetStream domain; default: that of the connected server
#creds_file = "nats.creds"             # the login; use only one of these four kinds
#token_file = "nats.token"             # like a password, it needs TLS beyond loopback, even with plaintext
#nkey_file = "nats.nk"
#user = "tidings"                      # with password_file
#password_file = "nats.password"
#tls_ca = "nats-ca.pem"                # default: the system's authorities
#tls_cert = "station.pem"              # a client certificate for NATS
#tls_key = "station-key.pem"           # its private key

[station.limits]                       # at a limit, the station refuses the request or reports the loss
links = 65536                          # concurrent links
subscribed_realms = 1000               # one node may use a quarter of them
topics = 131072                        # topics with retained publications, in all realms
subscribers_per_topic = 65536
subscriptions_per_link = 1024
filters_per_link = 64                  # subscriptions with wildcards
ring_items = 10000                     # publications retained per topic for slow or returning subscribers
ring_bytes = "256MiB"                  # all rings together; the largest ring drops its oldest first
dedup_entries = 4194304                # publications remembered; at most 80 bytes each, allocated as needed
publish_window = 1024                  # unanswered publications per link
publishers = 65536                     # cached public keys
answers = 4096                         # unread answers per link
ones_per_link = 64                     # queued anycast publications per link
read_bytes = "64MiB"                   # buffers for long incoming frames, on all links together
publication_bytes = 1048448            # the longest publication
peers = 64                             # other stations of the mesh
claims_per_peer = 131072               # topics and filters that one peer may ask for
peer_ring_items = 100000               # publications retained per peer, for replay after a partition
peer_ring_bytes = "64MiB"              # their total size, per peer
record_bytes = "256MiB"                # memberships and other records, about 1.3 KB each
dead_letters = 256                     # unread dead letters; with 0 they are counted but not logged

[station.connection_limits]            # checked before any handshake work
handshakes = 1024                      # concurrent TLS handshakes
handshakes_per_address = 64            # per IPv4 address or IPv6 /64
links_per_address = 1024               # raise it if many nodes share one address
bound_loopback = false                 # whether the per-address limits apply to this host too

[node]                                 # tidings pub and tidings sub --config FILE
stations = ["tcp://127.0.0.1:7400"]    # or "tls://NODEID@HOST:7400"; list two for redundancy
#key = "node.key"                      # from tidings keygen; without it the node id changes on every run
#epochs = "node.key.epoch"             # a publisher needs this writable file too; default: KEY.epoch
#realm = "example"                     # default: the first segment of the topic or filter
trust = []                             # realm keys, as "REALM=KEYID"; these realms need no sources file
#keys = "group.keys"                   # from tidings group keygen; topics under its prefix are sealed
#group = "demo/acme"                   # topics under this prefix are sealed or refused, never sent in the clear
#grant = "node.grant"                  # fetch that group's keys from its distributor; needs key and trust
unsealed = []                          # filters that may leave in the clear, although the node has a group
#sources = "sources.toml"              # members and organisations, for --from members and org:NAME
#outbox = "outbox"                     # facts wait in this folder until a station accepts them; needs key
#tally = "15m"                        # sign a list of the sent facts this often; needs outbox
outbox_bytes = "1GiB"                  # a full outbox takes no further facts
probe_every = "30s"
replication_factor = 2                 # stations that receive each publication, 1 to 16
order_timeout = "2s"                   # how long to wait for a missing sequence number
max_frame = "1MiB"

[node.limits]
links = 16
subscriptions = 1024
lanes = 131072                         # active pairs of publisher and topic, in all subscriptions
lane_epochs = 64                       # processes of one key that a lane can wait for at once
resting_lanes = 131072                 # silent sequences whose last number is remembered
dedup_entries = 1048576                # publications remembered; at most 80 bytes each, allocated as needed
held_bytes = "256MiB"                  # publications waiting to be reordered or read
queue_capacity = 1024                  # items queued per subscription
order_max_buffer = 10000               # facts of one publisher held behind a missing one
publish_window = 256                   # unanswered publications per link
batch_window = 1000                    # the same for batch-signed publications of up to 16 KiB
tickets = 1024                         # publications without an outcome
open_publishers = 256
counters = 131072                      # topics that this node publishes to
pending_verifications = 1024           # signatures being checked on other threads
publishers = 4096                      # cached public keys
recent_facts = 4096                    # digests and drops remembered per subscription
answers = 64                           # unread answers per station
groups = 64                            # sealed groups joined, about 110 KB each
group_periods = 96                     # key periods held per group
group_pulls = 256                      # key periods requested by id, per group
group_publishers = 1024                # cached publisher subkeys per group

[node.limits.sources]                  # lookups of publishers, for --from invited, members and org:NAME
max_publishers = 65536                 # publishers admitted or being looked up
#held_per_key = 64                     # facts waiting for one lookup; default: 64, or 32768 with trust
#lookups_per_window = 64               # per realm, half for known publishers; default: 64, or 4096 with trust
window_ms = 1000
cache_ttl_ms = 300000                  # the longest time that an admission is cached
refresh_margin_ms = 30000              # how long before its expiry an admission is renewed
refusal_ttl_ms = 10000                 # how long a refusal is cached
lookup_timeout_ms = 5000
"#;
