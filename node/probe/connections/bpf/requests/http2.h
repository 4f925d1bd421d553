/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * HTTP/2 in clear text (RFC 9113) and gRPC, from the headers of their frames.
 *
 * Each side has a reader that knows where the next frame begins. If a packet is missing, or the connection is older than the programs, the
 * reader has lost its place. It then counts nothing until a packet is an exact chain of plausible frames.
 *
 * The status of gRPC is compressed with a table that we do not have. So a call has failed if it ends without a message.
 */

#define DATA 0
#define HEADERS 1
#define RST_STREAM 3
#define SETTINGS 4
#define PING 6
#define WINDOW_UPDATE 8
#define CONTINUATION 9

#define END_STREAM 0x01
#define END_HEADERS 0x04
#define PADDED 0x08

#define PREFACE_BYTES 24
#define FRAME_HEADER_BYTES 9
/* A message of gRPC begins with a flag and its length. */
#define MESSAGE_PREFIX_BYTES 5
/* Nearly all servers keep this limit for a frame. */
#define USUAL_FRAME_BYTES 16384
/* `:status 200` in the static table of HPACK (RFC 7541, appendix A). */
#define STATUS_200 0x88

#define NO_RESULT WORD('N', 'O', 'N', 'E')

/* Maximum number of frames of a packet. After more, the place is lost. */
#define FRAMES_MAX 512
/* Number of open streams of a connection whose times are kept. Further ones count without a time. */
#define STREAMS 128
/* Number of exact chains that confirm a place. A connection that has had a place needs only one. */
#define CHAINS_NEEDED 2

/* The preface, or a frame HEADERS or DATA of a client's stream. */
INLINE int http2_detect(const struct packet *packet)
{
	const u8 *head = packet->head;
	u32 end = (packet->word >> 8) + FRAME_HEADER_BYTES;

	if (packet->word == WORD('P', 'R', 'I', ' '))
		return 1;
	if (head[0] || head[5] || !(head[8] & 1))
		return 0;
	return head[3] == HEADERS ? head[4] & END_HEADERS && end <= packet->length : head[3] == DATA && end == packet->length;
}

#ifndef BASIC

enum stream_flag {
	IS_OPEN = 1,
	HAS_ASKED = 2, /* the client has sent its whole request */
	HAS_HEADERS = 4,
	HAS_DATA = 8,
	IS_STREAMING = 16,
};

struct stream {
	u32 id;
	u32 asked_at;      /* in units of 1024 ns */
	u32 message_bytes; /* the rest of the first message of the server */
	u32 flags;
};

struct reader {
	u32 next;     /* the sequence number of the next frame */
	u32 buffered; /* the bytes of its beginning that earlier packets have had */
	u32 chains;   /* CHAINS_NEEDED if the place is known */
	u8 buffer[32];
};

struct streams {
	struct reader readers[2];
	u32 owner;     /* plus the id of a stream, this is its number in `waiting` */
	u16 forgotten; /* see `forget_streams` */
	u16 is_grpc;
	struct stream slots[STREAMS];
};

struct frame {
	u32 length;
	u32 id;
	u8 type;
	u8 flags;
	u8 payload[MESSAGE_PREFIX_BYTES]; /* its first bytes */
};

struct {
	NUMBER(type, SK_STORAGE);
	NUMBER(map_flags, BPF_F_NO_PREALLOC);
	TYPE(key, int);
	TYPE(value, struct streams);
} http2_streams SECTION(".maps");

enum step {
	HAS_MORE,
	IS_DONE,
	IS_LOST,
};

INLINE struct streams *streams_of(struct __sk_buff *skb)
{
	struct bpf_sock *sk = full_socket(skb);

	return sk ? bpf_sk_storage_get(&http2_streams, sk, 0, BPF_SK_STORAGE_GET_F_CREATE) : 0;
}

INLINE u8 protocol_of_streams(const struct streams *streams)
{
	return streams->is_grpc ? GRPC : HTTP2;
}

/* Whether the client has asked, and has got nothing yet. */
INLINE int is_waiting(const struct stream *stream)
{
	return stream->flags == (IS_OPEN | HAS_ASKED);
}

/* Frees all slots, and counts the requests that have waited in `forgotten`. In a variable, the verifier would follow each value. */
INLINE void forget_streams(struct streams *streams, u32 kept_id_bits)
{
	streams->forgotten = 0;
#pragma clang loop unroll(disable)
	for (int i = 0; i < STREAMS; i++) {
		struct stream *slot = &streams->slots[i];

		if (is_waiting(slot)) {
			stop_waiting(streams->owner + slot->id);
			streams->forgotten++;
		}
		slot->flags = 0;
		slot->id &= kept_id_bits;
	}
}

INLINE u64 age_ns(const struct stream *stream, u64 now)
{
	return (u64)((u32)(now >> 10) - stream->asked_at) << 10;
}

INLINE int is_plausible(const struct frame *frame)
{
	switch (frame->type) {
	case DATA:
	case HEADERS:
	case CONTINUATION:
		return frame->id && !(frame->id >> 31);
	case RST_STREAM:
	case WINDOW_UPDATE:
		return frame->length == 4;
	case SETTINGS:
		return !frame->id;
	case PING:
		return !frame->id && frame->length == 8;
	default:
		return frame->type <= 0x10 && frame->length < USUAL_FRAME_BYTES;
	}
}

/* The size of the message of gRPC that begins with this frame, or 0. */
INLINE u32 message_bytes_of(const struct frame *frame)
{
	return frame->length >= MESSAGE_PREFIX_BYTES && frame->payload[0] <= 1 ? big32_at(frame->payload + 1) + MESSAGE_PREFIX_BYTES : 0;
}

/* The status, if it is in the static table or follows as three digits (RFC 7541, section 6). */
INLINE u32 http2_code(const struct frame *frame)
{
	const u8 *block = frame->payload;
	u32 name = block[0] & (block[0] & 0x40 ? 0x3f : 0x2f);

	if (!frame->length || frame->flags & PADDED)
		return UNKNOWN_STATUS;
	if (block[0] >= STATUS_200 && block[0] <= STATUS_200 + 6)
		return block[0] == STATUS_200 + 4 ? 400 : block[0] == STATUS_200 + 5 ? 404 : block[0] == STATUS_200 + 6 ? 500 : SUCCESS;
	if (block[0] < 0x80 && name >= 8 && name <= 14 && block[1] == 3 && frame->length >= 5)
		return code_of_status(block[2], block[3], block[4]);
	return UNKNOWN_STATUS;
}

INLINE void client_frame(const struct streams *streams, struct stream *slot, const struct frame *frame, struct event *event, u64 now)
{
	if (frame->type == HEADERS && slot->id != frame->id && !(slot->flags & IS_OPEN))
		*slot = (struct stream){ .id = frame->id, .flags = IS_OPEN };
	if (slot->id != frame->id || !(slot->flags & IS_OPEN))
		return;
	if (frame->type != RST_STREAM) {
		/* The time of an upload does not count. */
		slot->asked_at = now >> 10;
		slot->flags |= frame->flags & END_STREAM ? HAS_ASKED : 0;
		return;
	}
	/* A client of gRPC has met its deadline, or leaves a stream. A browser often loses interest. */
	if (slot->flags & (HAS_HEADERS | HAS_DATA))
		event->counts[RESPONSE] = 1;
	else
		event->counts[UNANSWERED] = slot->flags & HAS_ASKED && (streams->is_grpc || age_ns(slot, now) > PATIENCE_NS);
	if (event->counts[UNANSWERED]) {
		event->code = CANCELLED;
		event->waited_ns = age_ns(slot, now);
	}
	slot->flags = 0;
}

/* The frame of a stream that has no slot. */
INLINE void untimed_server_frame(const struct streams *streams, const struct frame *frame, struct event *event)
{
	if (frame->type != HEADERS)
		return;
	if (!streams->is_grpc) {
		event->counts[RESPONSE] = 1;
		event->code = http2_code(frame);
	} else if (frame->flags & END_STREAM) {
		/* Trailers have no status, unless they are the whole response. */
		event->counts[RESPONSE] = 1;
		event->code = frame->payload[0] == STATUS_200 ? NO_RESULT : SUCCESS;
	}
}

INLINE void server_frame(const struct streams *streams, struct stream *slot, const struct frame *frame, struct event *event, u64 now)
{
	if (!(slot->flags & IS_OPEN))
		return;
	if (frame->type == RST_STREAM) {
		event->code = big32_at(frame->payload) & 0xff ?: NO_RESULT;
	} else if (!streams->is_grpc) {
		event->code = http2_code(frame);
	} else if (frame->type == DATA) {
		if (!(slot->flags & HAS_DATA))
			slot->message_bytes = message_bytes_of(frame) ?: frame->length;
		if (frame->length > slot->message_bytes || !(slot->flags & HAS_ASKED))
			slot->flags |= IS_STREAMING;
		slot->message_bytes -= frame->length;
		slot->flags |= HAS_DATA;
		return;
	} else if (frame->flags & END_STREAM) {
		event->code = slot->flags & HAS_DATA ? SUCCESS : NO_RESULT;
	} else {
		slot->flags |= HAS_HEADERS;
		return;
	}
	event->counts[RESPONSE] = 1;
	event->waited_ns = slot->flags & IS_STREAMING ? 0 : age_ns(slot, now) | 1;
	slot->flags = 0;
}

/* Takes the next frame of a packet whose data begins at `offset`, and has the sequence number `seq`. Returns a `step`. */
SEPARATE int http2_frame(struct __sk_buff *skb, u32 offset, u32 seq, u32 side, u64 now)
{
	struct streams *streams = streams_of(skb);
	struct event event = {};

	if (!streams)
		return IS_DONE;
	struct reader *reader = side == CLIENT ? &streams->readers[CLIENT] : &streams->readers[SERVER];
	u32 buffered = reader->buffered & 15;
	int at = reader->next + buffered - seq, available = skb->len - offset - at;

	if (at < 0)
		return IS_LOST;
	if (available <= 0)
		return IS_DONE;
	read_some(skb, offset + at, reader->buffer + buffered, available);
	available += buffered;
	const u8 *header = reader->buffer;
	struct frame frame = { .length = big32_at(header) >> 8, .type = header[3], .flags = header[4], .id = big32_at(header + 5) };
	int needed = FRAME_HEADER_BYTES + (frame.length < sizeof(frame.payload) ? frame.length : sizeof(frame.payload));

	reader->buffered = available < needed ? available : 0;
	if (reader->buffered)
		return IS_DONE;
	__builtin_memcpy(frame.payload, header + FRAME_HEADER_BYTES, sizeof(frame.payload));
	if (!is_plausible(&frame))
		return IS_LOST;
	reader->next += FRAME_HEADER_BYTES + frame.length;
	if (side == CLIENT && frame.type == DATA) {
		u32 message_bytes = message_bytes_of(&frame);
		int is_first_part = frame.length == USUAL_FRAME_BYTES && message_bytes > frame.length && !frame.payload[1];

		streams->is_grpc |= message_bytes && (message_bytes == frame.length || is_first_part);
	}
	int has_place = streams->readers[CLIENT].chains >= CHAINS_NEEDED && streams->readers[SERVER].chains >= CHAINS_NEEDED;

	if (!has_place || !(frame.id & 1) || (frame.type > HEADERS && frame.type != RST_STREAM))
		return HAS_MORE;
	struct stream *slot = &streams->slots[frame.id / 2 % STREAMS];
	int has_waited = slot->id == frame.id && is_waiting(slot);

	if (side == CLIENT)
		client_frame(streams, slot, &frame, &event, now);
	else if (slot->id == frame.id)
		server_frame(streams, slot, &frame, &event, now);
	else
		untimed_server_frame(streams, &frame, &event);
	tcp_end *tcp = tcp_socket(skb);

	if (!tcp)
		return IS_DONE;
	streams->owner = streams->owner ?: new_owner(now, side_of(tcp));
	if (slot->id == frame.id && is_waiting(slot))
		start_waiting(tcp, streams->owner + frame.id, protocol_of_streams(streams), now);
	else if (has_waited)
		stop_waiting(streams->owner + frame.id);
	if (event.counts[RESPONSE] || event.counts[UNANSWERED])
		add_to_tcp(tcp, protocol_of_streams(streams), &event);
	return HAS_MORE;
}

/* The place is lost, or the connection ends. At its end, the waiting requests get no response. */
SEPARATE int http2_forget(struct __sk_buff *skb, u32 is_lost)
{
	struct streams *streams = streams_of(skb);
	struct event event = { .counts[LOST_PLACE] = is_lost };

	if (!streams)
		return 0;
	/* Later frames of a stream count without a time if it has no slot, and not at all if its slot is closed. */
	forget_streams(streams, is_lost ? 0 : ~0U);
	event.counts[UNANSWERED] = is_lost ? 0 : streams->forgotten;
	if (is_lost || event.counts[UNANSWERED])
		add_to_socket(skb, protocol_of_streams(streams), &event);
	return 0;
}

/* Takes a packet with data, see `http2_frame`. */
SEPARATE int http2_packet(struct __sk_buff *skb, u32 offset, u32 seq, u32 side, u64 now)
{
	struct streams *streams = streams_of(skb);
	int step = HAS_MORE;

	if (!streams)
		return 0;
	struct reader *reader = side == CLIENT ? &streams->readers[CLIENT] : &streams->readers[SERVER];

	if (reader->chains < CHAINS_NEEDED) {
		reader->next = seq;
		reader->buffered = 0;
	}
#pragma clang loop unroll(disable)
	for (int i = 0; i <= FRAMES_MAX && step == HAS_MORE; i++)
		step = http2_frame(skb, offset, seq, side, now);
	if (reader->chains < CHAINS_NEEDED) {
		reader->chains += step == IS_DONE && reader->next == seq + skb->len - offset;
	} else if (step != IS_DONE) {
		reader->chains = CHAINS_NEEDED - 1;
		http2_forget(skb, 1);
	}
	return 0;
}

/* The client has sent the preface. These are the sequence numbers of the next frames. */
SEPARATE int http2_begin(struct __sk_buff *skb, u32 of_client, u32 of_server)
{
	struct streams *streams = streams_of(skb);

	if (streams) {
		streams->readers[CLIENT].next = of_client;
		streams->readers[SERVER].next = of_server;
		streams->readers[CLIENT].chains = streams->readers[SERVER].chains = CHAINS_NEEDED;
	}
	return 0;
}

#endif
