/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * Counts the requests of all TCP connections and the DNS queries of this machine, and measures the time to the first byte of each response.
 *
 * A turn begins when the client sends data, and ends when the server sends data. This is exact if a connection has one request at
 * a time, also through TLS. The first bytes of a packet show the protocol and the status. They never leave the kernel: user space
 * reads only sums.
 *
 * Both programs run for each packet of each socket, and could drop it. So `observe` returns nothing, and they always return ALLOW.
 */

#include "kernel.h"

char LICENSE[] SECTION("license") = "GPL";

#define ALLOW 1

/* Maximum number of entries of `rows`, 450 bytes each while in use. User space removes the idle ones. */
#define ROWS_MAX 4096
/* Maximum number of clients with public addresses that get their own rows between two reads. */
#define VISITORS_MAX 512
/* Maximum number of DNS queries that wait for their response. */
#define QUERIES_MAX 4096
/* As in `Histogram`: the first bucket ends at 64 µs, and each doubling has four. */
#define BUCKETS 80
/* A side that closes sooner after a request has probably said goodbye, and does not wait for a response. */
#define PATIENCE_NS 1000000000ULL
/* A shorter packet is probably the end of a message. */
#define SMALL_BYTES 1000
/* Size of the frame with which HTTP/2 acknowledges the settings, in a record of TLS 1.3. */
#define SETTINGS_ACK_BYTES 31
/* Maximum number of messages of PostgreSQL that are searched for an error. */
#define MESSAGES_MAX 6

#define DNS_PORT 53

#define FIN 0x01
#define SYN 0x02
#define RST 0x04

/* `RequestProtocol::ALL` has the same order. */
enum protocol {
	OTHER,
	HTTP,
	POSTGRES,
	MYSQL,
	REDIS,
	DNS,
	TLS,
	MULTIPLEXED, /* from here on, nothing is counted */
	STREAM,
};

enum side {
	CLIENT,
	SERVER,
};

enum turn {
	NONE,
	REQUEST,
	UNTIMED,   /* a request that may block on purpose, or whose beginning is unknown */
	LOGIN,     /* counts only if it fails */
	HANDSHAKE, /* of TLS */
	FIRST,     /* the first request after this handshake. Session tickets look like its response */
	ANSWERED,  /* FIRST is counted. Its time ends with the last packet of the server */
};

enum status {
	SUCCESS,
	CLIENT_ERROR,
	SERVER_ERROR,
};

enum counter {
	INGRESS_RUNS,
	EGRESS_RUNS,
	LOST_ROWS,
	COUNTERS,
};

struct connection {
	u64 asked_ns;
	u64 answered_ns;
	u32 next_seq[2]; /* for each side, after its newest data */
	u32 request_ack; /* the response begins here */
	u8 has_sent[2];
	u8 has_http_response;
	u8 early_packets; /* of the client, counted down after a handshake of TLS */
	u8 protocol;
	u8 turn;
	u8 small_from; /* 1 + the side of the last packet, if it was small */
};

struct key {
	u8 remote[16]; /* zero for the public clients that do not fit into `visitors` */
	u32 netns;
	u16 port; /* of the server, in network byte order */
	u8 side;  /* of this socket */
	u8 protocol;
};

struct row {
	u32 responses[3]; /* by status */
	u32 unanswered;
	u32 out_of_turn; /* small packets after a small packet of the same side */
	u32 buckets[BUCKETS];
};

struct query_key {
	u32 netns;
	u32 side;
	u16 client_port;
	u16 id;
};

struct query {
	u64 asked_ns;
	struct key key;
};

struct {
	NUMBER(type, SK_STORAGE);
	NUMBER(map_flags, BPF_F_NO_PREALLOC);
	TYPE(key, int);
	TYPE(value, struct connection);
} connections SECTION(".maps");

struct {
	NUMBER(type, HASH);
	NUMBER(map_flags, BPF_F_NO_PREALLOC);
	NUMBER(max_entries, ROWS_MAX);
	TYPE(key, struct key);
	TYPE(value, struct row);
} rows SECTION(".maps");

/* User space empties it. */
struct {
	NUMBER(type, HASH);
	NUMBER(max_entries, VISITORS_MAX);
	TYPE(key, u8[16]);
	TYPE(value, u32);
} visitors SECTION(".maps");

/* User space removes the queries that get no response. */
struct {
	NUMBER(type, HASH);
	NUMBER(map_flags, BPF_F_NO_PREALLOC);
	NUMBER(max_entries, QUERIES_MAX);
	TYPE(key, struct query_key);
	TYPE(value, struct query);
} queries SECTION(".maps");

/* Its only element stays zero. A row is too large for the stack. */
struct {
	NUMBER(type, ARRAY);
	NUMBER(max_entries, 1);
	TYPE(key, u32);
	TYPE(value, struct row);
} empty_row SECTION(".maps");

/* When the programs were last attached, by the monotonic clock. Older turns may have missed their response. */
struct {
	NUMBER(type, ARRAY);
	NUMBER(max_entries, 1);
	TYPE(key, u32);
	TYPE(value, u64);
} attached_at SECTION(".maps");

struct {
	NUMBER(type, PERCPU_ARRAY);
	NUMBER(max_entries, COUNTERS);
	TYPE(key, u32);
	TYPE(value, u64);
} counters SECTION(".maps");

struct packet {
	union {
		u8 head[16]; /* the first bytes of the data, filled up with zeros */
		u32 words[4];
	};
	u32 offset; /* of the data */
	u32 length; /* of the data */
	u32 seq;
	u32 ack;
	u32 flags;
};

/* What a packet adds to the row of its socket. */
struct event {
	u64 waited_ns; /* 0: no time */
	u8 has_response;
	u8 status;
	u8 is_unanswered;
	u8 is_out_of_turn;
	u8 has_stopped; /* the connection cannot be counted any more */
};

#define TEXT(a, b, c, d) BIG32((u32)(a) << 24 | (b) << 16 | (c) << 8 | (d))

INLINE void count(u32 counter)
{
	u64 *value = bpf_map_lookup_elem(&counters, &counter);

	if (value)
		*value += 1;
}

INLINE u32 big32_at(const u8 *bytes)
{
	return (u32)bytes[0] << 24 | bytes[1] << 16 | bytes[2] << 8 | bytes[3];
}

/* Reads the header of TCP (RFC 9293). Returns 0 unless the packet has data, FIN or RST. */
INLINE int parse(struct __sk_buff *skb, u32 offset, struct packet *packet)
{
	struct {
		u32 ports, seq, ack;
		u8 words, flags;
	} tcp;

	if (bpf_skb_load_bytes(skb, offset, &tcp, 14) || tcp.flags & SYN)
		return 0;
	packet->offset = offset + (tcp.words >> 4) * 4;
	packet->length = skb->len > packet->offset ? skb->len - packet->offset : 0;
	packet->seq = BIG32(tcp.seq);
	packet->ack = BIG32(tcp.ack);
	packet->flags = tcp.flags;
	return packet->length || tcp.flags & (FIN | RST);
}

INLINE void read_head(struct __sk_buff *skb, struct packet *packet)
{
	u64 last = packet->length - 1;

	if (last > 15)
		last = 15;
	/* Hides the bound from clang, so that the mask stays. Linux 5.10 needs it. */
	asm volatile("" : "+r"(last));
	bpf_skb_load_bytes(skb, packet->offset, packet->head, (last & 15) + 1);
}

INLINE int is_http_request(const struct packet *packet)
{
	u32 word = packet->words[0];

	return word == TEXT('G', 'E', 'T', ' ') || word == TEXT('P', 'O', 'S', 'T') || word == TEXT('P', 'U', 'T', ' ') ||
	       word == TEXT('H', 'E', 'A', 'D') || word == TEXT('D', 'E', 'L', 'E') || word == TEXT('P', 'A', 'T', 'C') ||
	       word == TEXT('O', 'P', 'T', 'I');
}

/* Whether the packet begins with a record of TLS (RFC 8446, section 5.1). */
INLINE int is_tls(const u8 *head)
{
	return head[0] >= 20 && head[0] <= 23 && head[1] == 3 && head[2] <= 4;
}

/* Whether the packet is exactly one message of MySQL, which begins with its length and its number in the command. */
INLINE int is_mysql(const struct packet *packet)
{
	return (u32)(packet->head[0] | packet->head[1] << 8 | packet->head[2] << 16) + 4 == packet->length;
}

/* The protocol of a packet of a client. */
INLINE u8 protocol_of(const struct packet *packet)
{
	const u8 *head = packet->head;
	u32 first = big32_at(head), second = big32_at(head + 1);

	if (is_tls(head))
		return TLS;
	if (is_http_request(packet))
		return HTTP;
	/* The preface of HTTP/2, or a frame HEADERS or DATA of a client's stream (RFC 9113, sections 3.4 and 4.1). */
	if (packet->words[0] == TEXT('P', 'R', 'I', ' ') ||
	    (!head[0] && !head[5] && head[8] & 1 &&
	     (head[3] == 1 ? head[4] & 4 && (first >> 8) + 9 <= packet->length : !head[3] && (first >> 8) + 9 == packet->length)))
		return MULTIPLEXED;
	/* A short frame of a WebSocket: text, binary, ping or pong, with a mask (RFC 6455, section 5.2). */
	if (((head[0] & 0xf7) == 0x81 || (head[0] & 0xf7) == 0x82) && head[1] == 0x80 + packet->length - 6)
		return STREAM;
	if (head[0] == '*' && ((head[2] == '\r' && head[4] == '$') || (head[3] == '\r' && head[5] == '$')))
		return REDIS;
	/* A query, a Parse or a Bind; the startup message, or the request for TLS. */
	if (((head[0] == 'Q' || head[0] == 'P' || head[0] == 'B') && second > 4 && second < packet->length) ||
	    (first == packet->length && (big32_at(head + 4) >> 16 == 3 || big32_at(head + 4) >> 16 == 1234)))
		return POSTGRES;
	/* COM_QUERY, COM_STMT_PREPARE or COM_STMT_EXECUTE. */
	if (is_mysql(packet) && !head[3] && (head[4] == 3 || head[4] == 0x16 || head[4] == 0x17))
		return MYSQL;
	return OTHER;
}

/* The first four letters of a command of Redis, in lower case. They follow two numbers of one or two digits. */
INLINE u32 command_of(const u8 *head)
{
	u32 skipped = head[2] == '\r' ? head[6] != '\r' : 1 + (head[7] != '\r');

	return ((u64)big32_at(head + 8) << 32 | big32_at(head + 12)) << 8 * skipped >> 32 | 0x20202020;
}

/* Whether a command of Redis waits for data: BLPOP, BRPOP, BLMOVE, BZPOPMIN, XREAD and their relatives. */
INLINE int is_blocking(u32 command)
{
	u32 prefix = command >> 16;

	return prefix == ('b' << 8 | 'l') || prefix == ('b' << 8 | 'r') || prefix == ('b' << 8 | 'z') || BIG32(command) == TEXT('x', 'r', 'e', 'a');
}

/* Whether a replica of PostgreSQL or Redis reports its state. Its primary sends data at any time. */
INLINE int is_replica(u8 protocol, const struct packet *packet)
{
	const u8 *head = packet->head;

	if (protocol == REDIS)
		return head[0] == '*' && head[5] == '8' && BIG32(command_of(head)) == TEXT('r', 'e', 'p', 'l');
	return packet->words[0] == TEXT('d', 0, 0, 0) && head[4] == 38 && head[5] == 'r';
}

/* The turn that a packet of a client begins. */
INLINE u8 turn_of(u8 protocol, const struct packet *packet)
{
	const u8 *head = packet->head;

	switch (protocol) {
	case HTTP:
		/* After an early response, the rest of a body follows. Other methods have capital letters too. */
		return head[0] >= 'A' && head[0] <= 'Z' && head[1] >= 'A' && head[1] <= 'Z' ? REQUEST : NONE;
	case POSTGRES:
		return head[0] == 'X' ? NONE : !head[0] || head[0] == 'p' ? LOGIN : REQUEST;
	case MYSQL:
		/* COM_QUIT, COM_STMT_SEND_LONG_DATA and COM_STMT_CLOSE get no response. */
		if (is_mysql(packet) && !head[3] && (head[4] == 1 || head[4] == 0x18 || head[4] == 0x19))
			return NONE;
		return head[3] ? LOGIN : REQUEST;
	case REDIS:
		return is_blocking(command_of(head)) ? UNTIMED : REQUEST;
	default:
		return REQUEST;
	}
}

/* Looks for an ErrorResponse before the first row. */
INLINE u8 status_of_postgres(struct __sk_buff *skb, const struct packet *packet)
{
	u32 offset = packet->offset;
	u8 message[5];

#pragma clang loop unroll(disable)
	for (int i = 0; i < MESSAGES_MAX; i++) {
		if (bpf_skb_load_bytes(skb, offset, message, sizeof(message)) || message[0] == 'D' || message[0] == 'Z')
			break;
		if (message[0] == 'E')
			return SERVER_ERROR;
		offset += 1 + (big32_at(message + 1) & 0xffffff);
	}
	return SUCCESS;
}

INLINE u8 status_of(struct __sk_buff *skb, u8 protocol, const struct packet *packet)
{
	const u8 *head = packet->head;
	u32 word = packet->words[0];

	switch (protocol) {
	case HTTP:
		return head[9] == '5' ? SERVER_ERROR : head[9] == '4' ? CLIENT_ERROR : SUCCESS;
	case POSTGRES:
		return status_of_postgres(skb, packet);
	case MYSQL:
		return head[4] == 0xff ? SERVER_ERROR : SUCCESS;
	case REDIS:
		/* MOVED, ASK and NOSCRIPT tell the client what to do next. */
		return head[0] == '-' && word != TEXT('-', 'M', 'O', 'V') && word != TEXT('-', 'A', 'S', 'K') &&
				       word != TEXT('-', 'N', 'O', 'S') ?
			       SERVER_ERROR :
			       SUCCESS;
	default:
		return SUCCESS;
	}
}

/* Whether a packet of TLS has no application data: a handshake, an alert, or the 24 bytes of an encrypted alert. */
INLINE int is_tls_control(const struct packet *packet, u32 side)
{
	const u8 *head = packet->head;

	if (!is_tls(head))
		return 0;
	/* A client can send its first request together with ChangeCipherSpec and Finished, which have at most 80 bytes. */
	return head[0] == 20 ? side == SERVER || packet->length <= 80 : head[0] != 23 || packet->length == 24;
}

/* Ends the time of the first request after a handshake. */
INLINE void settle(struct connection *connection, struct event *event)
{
	if (connection->turn == ANSWERED) {
		event->waited_ns = connection->answered_ns - connection->asked_ns;
		connection->turn = NONE;
	}
}

INLINE void client_sends(struct connection *connection, const struct packet *packet, struct event *event, u64 now)
{
	u8 turn = connection->turn;

	if (turn == NONE || turn == LOGIN) {
		/* A known protocol changes only when TLS begins. */
		if (connection->protocol == OTHER)
			connection->protocol = protocol_of(packet);
		else if (packet->head[0] == 22 && is_tls(packet->head))
			connection->protocol = TLS;
		if (is_replica(connection->protocol, packet))
			connection->protocol = STREAM;
		event->has_stopped = connection->protocol >= MULTIPLEXED;
	}
	settle(connection, event);
	if (connection->protocol == TLS) {
		if (is_tls_control(packet, CLIENT)) {
			if (packet->head[0] == 22) {
				connection->turn = HANDSHAKE;
				connection->early_packets = 3;
				connection->asked_ns = now;
			}
			return;
		}
		/* A ClientHello can have several packets. */
		if (turn == HANDSHAKE && !is_tls(packet->head))
			return;
		if (connection->early_packets) {
			connection->early_packets--;
			event->has_stopped = packet->length == SETTINGS_ACK_BYTES;
			if (event->has_stopped)
				connection->protocol = MULTIPLEXED;
		}
	}
	if (turn == HANDSHAKE)
		connection->turn = FIRST;
	else if (connection->turn == NONE)
		connection->turn = turn_of(connection->protocol, packet);
	/* The time of an upload does not count. */
	connection->asked_ns = now;
	connection->request_ack = packet->ack;
}

/* `is_next`: no data before this packet is missing. `has_missed`: the socket has received data that the programs have not seen. */
INLINE void server_sends(struct __sk_buff *skb, struct connection *connection, const struct packet *packet, struct event *event,
			 u64 now, int is_next, int has_missed)
{
	const u8 *head = packet->head;
	int is_http = packet->words[0] == TEXT('H', 'T', 'T', 'P') && head[4] == '/' && head[5] == '1';

	/* Other protocols have a command GET too. */
	connection->has_http_response |= is_http;
	if (connection->protocol == HTTP && is_next && !connection->has_http_response)
		connection->protocol = OTHER;
	if (connection->protocol == OTHER) {
		if (is_http)
			connection->protocol = HTTP;
		else if (is_mysql(packet) && !head[3] && head[4] == 10) /* its greeting */
			connection->protocol = MYSQL;
	}
	/* With TCP_DEFER_ACCEPT, the first request arrives before the socket exists. */
	if (has_missed && is_http)
		connection->turn = UNTIMED;
	u8 turn = connection->turn;

	if (turn == NONE || turn == HANDSHAKE || (connection->protocol == TLS && is_tls_control(packet, SERVER)))
		return;
	if (turn == FIRST || turn == ANSWERED) {
		event->has_response = turn == FIRST;
		connection->turn = ANSWERED;
		connection->answered_ns = now;
		return;
	}
	if (!is_next || (connection->protocol == HTTP && !is_http))
		return;
	if (is_http && head[9] == '1') {
		event->has_stopped = head[10] == '0' && head[11] == '1';
		if (event->has_stopped)
			connection->protocol = STREAM;
		return;
	}
	event->status = status_of(skb, connection->protocol, packet);
	event->has_response = turn != LOGIN || event->status != SUCCESS;
	if (turn == REQUEST)
		event->waited_ns = now - connection->asked_ns;
	connection->turn = NONE;
}

/* A side sends FIN or RST. */
INLINE void closes(struct connection *connection, const struct packet *packet, struct event *event, u32 side, u64 now)
{
	settle(connection, event);
	if (connection->turn != REQUEST && connection->turn != FIRST)
		return;
	/* A client can close its half of the connection, and still wait. */
	int is_final = side == SERVER || packet->flags & RST;

	event->is_unanswered = now - connection->asked_ns > PATIENCE_NS || (is_final && connection->protocol == HTTP);
	if (is_final || event->is_unanswered)
		connection->turn = NONE;
}

INLINE u32 bucket_of(u64 nanoseconds)
{
	u64 value = nanoseconds / 16000, bucket = 1;

	if (value < 4)
		return 0;
#pragma clang loop unroll(full)
	for (int shift = 16; shift; shift /= 2) {
		/* Without a branch, so that the verifier has one path. */
		u64 step = (((8ULL << (shift - 1)) - 1 - value) >> 63) * shift;

		value >>= step;
		bucket += 4 * step;
	}
	return bucket + (value & 3);
}

INLINE void add(struct key *key, const struct event *event)
{
	u32 zero = 0;

	if (key->side == SERVER && !is_private(key->remote) && !bpf_map_lookup_elem(&visitors, key->remote) &&
	    bpf_map_update_elem(&visitors, key->remote, &zero, BPF_ANY))
		__builtin_memset(key->remote, 0, sizeof(key->remote));
	struct row *row = bpf_map_lookup_elem(&rows, key);

	if (!row) {
		struct row *empty = bpf_map_lookup_elem(&empty_row, &zero);

		if (empty)
			bpf_map_update_elem(&rows, key, empty, BPF_NOEXIST);
		row = bpf_map_lookup_elem(&rows, key);
	}
	if (!row) {
		count(LOST_ROWS);
		return;
	}
	u64 status = event->status, bucket = bucket_of(event->waited_ns);

	asm volatile("" : "+r"(status), "+r"(bucket));
	if (event->has_response && status <= SERVER_ERROR)
		__sync_fetch_and_add(&row->responses[status], 1);
	if (event->waited_ns && bucket < BUCKETS)
		__sync_fetch_and_add(&row->buckets[bucket], 1);
	else if (event->waited_ns)
		__sync_fetch_and_add(&row->buckets[BUCKETS - 1], 1);
	if (event->is_unanswered)
		__sync_fetch_and_add(&row->unanswered, 1);
	if (event->is_out_of_turn)
		__sync_fetch_and_add(&row->out_of_turn, 1);
}

INLINE void read_key(struct tcp_sock *tcp, struct key *key)
{
	struct sock_common *socket = &tcp->inet_conn.icsk_inet.sk.__sk_common;
	u32 *remote = (u32 *)key->remote;
	u16 ports[2] = { socket->skc_dport, tcp->inet_conn.icsk_inet.inet_sport };
	u32 v4 = socket->skc_daddr;

	/* Both fields are read, because the verifier accepts only one offset for each instruction. */
	asm volatile("" : "+r"(ports[0]), "+r"(ports[1]), "+r"(v4));
	key->netns = socket->skc_net.net->ns.inum;
	key->port = key->side == SERVER ? ports[1] : ports[0];
	if (socket->skc_family == AF_INET6) {
#pragma clang loop unroll(full)
		for (int i = 0; i < 4; i++)
			remote[i] = socket->skc_v6_daddr.in6_u.u6_addr32[i];
	} else {
		remote[2] = BIG32(0xffff);
		remote[3] = v4;
	}
}

INLINE void observe_tcp(struct __sk_buff *skb, struct bpf_sock *sk, u32 offset, u32 is_egress)
{
	struct packet packet = {};
	struct event event = {};
	u32 zero = 0;

	if (sk->state == TCP_LISTEN || !parse(skb, offset, &packet))
		return;
	struct tcp_sock *tcp = bpf_skc_to_tcp_sock(sk);
	u64 *attached_ns = bpf_map_lookup_elem(&attached_at, &zero);
	struct connection *connection = bpf_sk_storage_get(&connections, sk, 0, BPF_SK_STORAGE_GET_F_CREATE);

	if (!tcp || !attached_ns || !connection || connection->protocol >= MULTIPLEXED)
		return;
	/* An accepted socket inherits the backlog of its listener. This also works for connections that are older than the programs. */
	u32 own_side = tcp->inet_conn.icsk_inet.sk.sk_max_ack_backlog ? SERVER : CLIENT;
	u64 side = own_side ^ !is_egress;
	u64 now = bpf_ktime_get_ns();

	if (connection->asked_ns < *attached_ns)
		connection->turn = NONE;
	asm volatile("" : "+r"(side));
	side &= 1;
	if (packet.length) {
		u32 end = packet.seq + packet.length;
		int is_new = !connection->has_sent[side] || (int)(end - connection->next_seq[side]) > 0;
		int is_next = packet.seq == connection->request_ack || !connection->has_sent[side] ||
			      packet.seq == connection->next_seq[side];
		int is_awaited = side == SERVER && connection->turn == REQUEST && packet.seq == connection->request_ack;
		int has_missed = !connection->has_sent[CLIENT] && !connection->has_sent[SERVER] && own_side == SERVER &&
				 tcp->bytes_received;
		u8 turn = connection->turn;

		if (is_new) {
			connection->has_sent[side] = 1;
			connection->next_seq[side] = end;
		}
		/* Repeated data counts only if it is the lost beginning of a response. */
		if (is_new || is_awaited) {
			read_head(skb, &packet);
			if (side == CLIENT)
				client_sends(connection, &packet, &event, now);
			else
				server_sends(skb, connection, &packet, &event, now, is_next, has_missed);
			int is_opaque = connection->protocol == OTHER ||
					(connection->protocol == TLS && !is_tls_control(&packet, side));
			u8 small_from = is_opaque && turn < HANDSHAKE && packet.length < SMALL_BYTES ? side + 1 : 0;

			event.is_out_of_turn = small_from && small_from == connection->small_from;
			connection->small_from = small_from;
		}
	}
	if (packet.flags & (FIN | RST))
		closes(connection, &packet, &event, side, now);
	if (event.waited_ns || event.has_response || event.is_unanswered || event.is_out_of_turn || event.has_stopped) {
		struct key key = { .side = own_side, .protocol = connection->protocol };

		read_key(tcp, &key);
		add(&key, &event);
	}
}

/* Pairs the queries and responses of DNS by their ids (RFC 768, RFC 1035 section 4.1.1). */
INLINE void observe_udp(struct __sk_buff *skb, struct bpf_sock *sk, u32 offset, u32 is_egress, int is_v4)
{
	u8 head[12];

	if (bpf_skb_load_bytes(skb, offset, head, sizeof(head)))
		return;
	u32 ports = big32_at(head), is_query = !(head[10] & 0x80);

	/* The storage marks the sockets of DNS, because address translation can change the port of a response. */
	if ((is_query && (ports & 0xffff) != DNS_PORT) ||
	    !bpf_sk_storage_get(&connections, sk, 0, is_query ? BPF_SK_STORAGE_GET_F_CREATE : 0))
		return;
	/* The verifier has no type for a socket of UDP. A copy of its address is only a number. */
	struct sock *socket = (struct sock *)READ(sk);
	struct net *net = READ(socket->__sk_common.skc_net.net);
	u32 side = is_query == is_egress ? CLIENT : SERVER, own_port = sk->src_port;
	struct query query = {
		.asked_ns = bpf_ktime_get_ns(),
		.key = { .netns = READ(net->ns.inum), .port = BIG16(DNS_PORT), .side = side, .protocol = DNS },
	};
	struct query_key id = {
		.netns = query.key.netns,
		.side = side,
		.client_port = side == CLIENT ? own_port : is_query ? ports >> 16 : ports,
		.id = head[8] << 8 | head[9],
	};

	if (is_v4) {
		query.key.remote[10] = query.key.remote[11] = 0xff;
		bpf_skb_load_bytes(skb, is_egress ? 16 : 12, &query.key.remote[12], 4);
	} else {
		bpf_skb_load_bytes(skb, is_egress ? 24 : 8, query.key.remote, 16);
	}
	if (is_query) {
		if (bpf_map_update_elem(&queries, &id, &query, BPF_NOEXIST) == -E2BIG)
			count(LOST_ROWS);
		return;
	}
	struct query *open = bpf_map_lookup_elem(&queries, &id);
	u8 code = head[11] & 0xf;

	if (!open)
		return;
	struct event event = {
		.waited_ns = query.asked_ns - open->asked_ns,
		.has_response = 1,
		.status = !code ? SUCCESS : code == 3 ? CLIENT_ERROR : SERVER_ERROR, /* 3 is NXDOMAIN */
	};

	if (!bpf_map_delete_elem(&queries, &id))
		add(&query.key, &event);
}

/* Reads the header of IP (RFC 791, 8200). */
INLINE void observe(struct __sk_buff *skb, u32 is_egress)
{
	struct bpf_sock *sk = skb->sk;
	u8 ip[10];

	count(is_egress ? EGRESS_RUNS : INGRESS_RUNS);
	if (!sk || bpf_skb_load_bytes(skb, 0, ip, sizeof(ip)) || !(sk = bpf_sk_fullsock(sk)))
		return;
	int is_v4 = ip[0] >> 4 == 4;
	u32 offset = is_v4 ? (ip[0] & 0xf) * 4 : 40, protocol = is_v4 ? ip[9] : ip[6];

	if (protocol == IPPROTO_TCP)
		observe_tcp(skb, sk, offset, is_egress);
	else if (protocol == IPPROTO_UDP)
		observe_udp(skb, sk, offset, is_egress, is_v4);
}

SECTION("cgroup_skb/ingress")
int ingress(struct __sk_buff *skb)
{
	observe(skb, 0);
	return ALLOW;
}

SECTION("cgroup_skb/egress")
int egress(struct __sk_buff *skb)
{
	observe(skb, 1);
	return ALLOW;
}
