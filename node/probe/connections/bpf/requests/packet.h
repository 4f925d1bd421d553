/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * What the headers of the protocols have in common. A protocol with one request at a time has these three functions:
 *
 *   int NAME_detect(packet)      whether a packet of a client has this protocol
 *   u8 NAME_turn(skb, packet)    the turn that a packet of a client begins
 *   u32 NAME_code(skb, packet)   the code of the error in the first packet of a response, or SUCCESS, or NO_RESPONSE
 *
 * A code leaves the kernel. So it is a number from the protocol, or a WORD from a fixed list, but never other text.
 */

#define FIN 0x01
#define SYN 0x02
#define RST 0x04

/* A side that closes sooner after a request has probably said goodbye, and does not wait for a response. */
#define PATIENCE_NS 1000000000ULL

/* Four letters as a number, the first one in the highest byte. */
#define WORD(a, b, c, d) ((u32)(a) << 24 | (b) << 16 | (c) << 8 | (d))

#define SUCCESS 0
#define UNKNOWN_ERROR WORD('E', 'R', 'R', ' ')
#define UNKNOWN_STATUS WORD('?', '?', '?', '?')
/* The packet is not the response yet. */
#define NO_RESPONSE 0xffffffff

enum turn {
	NONE,
	REQUEST,
	UNTIMED,   /* a request that may block on purpose, or whose beginning is unknown */
	OPTIONAL,  /* a request that may need no response */
	LOGIN,     /* counts only if it fails */
	UPGRADE,   /* the connection becomes a stream without requests */
	HANDSHAKE, /* of TLS */
	FIRST,     /* the first request after this handshake. Session tickets look like its response */
	ANSWERED,  /* FIRST is counted. Its time ends with the last packet of the server */
};

struct packet {
	u8 head[16] __attribute__((aligned(8))); /* the first bytes of the data, filled up with zeros */
	u32 word;                                /* the first four of them, as a WORD */
	u32 offset;                              /* of the data */
	u32 length;                              /* of the data */
	u32 seq;
	u32 ack;
	u32 flags;
};

/* What a packet adds to the row of its socket. */
struct event {
	u64 waited_ns; /* 0: no time */
	u32 code;
	u8 counts[OUTCOMES];
	u8 is_sample; /* it also stands for the requests that were skipped */
	u8 needs_row; /* its key alone is news, for example because the connection cannot be counted any more */
};

INLINE u32 big32_at(const u8 *bytes)
{
	return (u32)bytes[0] << 24 | bytes[1] << 16 | bytes[2] << 8 | bytes[3];
}

INLINE u32 little32_at(const u8 *bytes)
{
	return (u32)bytes[3] << 24 | bytes[2] << 16 | bytes[1] << 8 | bytes[0];
}

/* Reads `count` bytes, but at least 1 and at most 16. */
INLINE void read_some(struct __sk_buff *skb, u32 offset, u8 *to, u32 count)
{
	u64 last = count - 1;

	if (last > 15)
		last = 15;
	/* Hides the bound from clang, so that the mask stays. Linux 5.10 needs it. */
	asm volatile("" : "+r"(last));
	bpf_skb_load_bytes(skb, offset, to, (last & 15) + 1);
}

/* The code of a status of HTTP, given as three characters. */
INLINE u32 code_of_status(u8 first, u8 second, u8 third)
{
	return first == '4' || first == '5' ? (first & 15) * 100 + (second & 15) * 10 + (third & 15) : SUCCESS;
}
