/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * The numbers and structs that user space reads. `build.rs` translates this file to Rust, so it has only one declaration on each line.
 * The structs must have no padding.
 */

/* Maximum number of entries of `rows`, 450 bytes each while in use. User space removes the idle ones. */
#define ROWS_MAX 4096
/* Maximum number of DNS queries that wait for their response. */
#define QUERIES_MAX 4096
/* `waiting` has this many elements, each with this many requests. */
#define WAITING_PAGES 16
#define PAGE_SLOTS 256
/* The first bucket ends at 64 µs, and each doubling has four. */
#define BUCKETS 80

/* The code of a row which says that a connection has begun with a handshake of TLS, and that this has succeeded. */
#define DIRECT_TLS 1
/* The code of a row with the requests that their client has given up. Its buckets have the times that the client had waited. */
#define CANCELLED 0xfffffffd

enum protocol {
	OTHER = 0,
	HTTP = 1,
	POSTGRES = 2,
	MYSQL = 3,
	REDIS = 4,
	DNS = 5,
	TLS = 6,
	MULTIPLEXED = 7,
	STREAM = 8,
	HTTP2 = 9,
	GRPC = 10,
	FASTCGI = 11,
	MONGODB = 12,
	MEMCACHED = 13,
};

enum side {
	CLIENT = 0,
	SERVER = 1,
};

/* The positions in `row.counts`. */
enum outcome {
	RESPONSE = 0,
	UNANSWERED = 1,
	OUT_OF_TURN = 2, /* a small packet after a small packet of the same side */
	FAILED_HANDSHAKE = 3,
	LOST_PLACE = 4,
	SAMPLED = 5, /* the other numbers of the row are estimates */
	OUTCOMES = 6,
};

enum counter {
	INGRESS_RUNS = 0,
	EGRESS_RUNS = 1,
	LOST_ROWS = 2,
	COUNTERS = 3,
};

struct key {
	u8 remote[16]; /* zero for the public clients that do not fit into `visitors` */
	u32 netns; /* 0 in the BASIC programs */
	u32 cgroup; /* the inode of its directory in cgroup v2. 0 for a server, except in the BASIC programs */
	u32 code; /* of an error, see `ErrorCode`. 0 for successes */
	u16 port; /* of the server, in network byte order */
	u8 side;  /* of this socket */
	u8 protocol;
};

struct row {
	u32 counts[OUTCOMES];
	u32 buckets[BUCKETS];
};

struct query_key {
	u32 netns;
	u32 cgroup;
	u32 side;
	u16 client_port;
	u16 id;
};

/* A request that waits for its response. */
struct open_request {
	u64 asked_ns;
	struct key key;
	u32 owner; /* in `waiting`: the number of its connection or stream, or 0 if the slot is free */
	u32 padding;
};
